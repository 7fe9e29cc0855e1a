import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls'
import { readIfPossible } from './files.ts'
import { pemBlocks } from './pem.ts'

/** Where Debian, Fedora and SUSE collect the CAs that the system trusts. */
const bundles = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
]

/** Parsing the system's CAs blocks the event loop, so the last result is kept. */
let last: { readonly of: string; readonly context: SecureContext } | undefined

/** TLS settings that trust the system's CAs and `more`. All texts are in PEM. */
export function trustingContext(
  more: readonly string[] = [],
  client?: { readonly cert: string; readonly key: string },
): SecureContext {
  // Node reads the system's CAs only once, and would miss one that is installed while the agent runs.
  const named = process.env['SSL_CERT_FILE']
  const bundle = (named ? [named] : bundles).map((path) => readIfPossible(path)).find(Boolean) ?? ''
  const of = JSON.stringify([bundle, [...new Set(more)], client])
  if (last?.of === of) return last.context
  const ofNode = getCACertificates(bundle === '' ? 'default' : 'extra')
  const ca = new Set([bundle, ...getCACertificates('system'), ...ofNode, ...more].flatMap(pemBlocks))
  last = { of, context: createSecureContext({ ...client, ca: [...ca] }) }
  return last.context
}
