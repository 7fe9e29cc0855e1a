import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseDocument } from 'yaml'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { isMissing } from '../../system/files.ts'
import type { Credentials, Endpoint, HostTls, RegistryAccess } from './access.ts'
import { decodeLogin } from './access.ts'
import { fieldsOf, itemsOf, textOf } from './json.ts'
import type { RegistryReference } from './reference.ts'
import { canonicalHost } from './reference.ts'

const registriesPath = '/etc/rancher/k3s/registries.yaml'

/**
 * Reads mirrors, credentials and authorities from k3s' registries.yaml. Throws ERR_REGISTRY_SETTINGS.
 * @param root prefix of all paths; empty on a machine
 */
export async function nodeAccess(
  root: string,
  environment: RegistryAccess['environment'],
): Promise<RegistryAccess> {
  const text = await readFile(join(root, registriesPath), 'utf8').catch((error: unknown) => {
    if (isMissing(error)) return ''
    throw unusable(describeErrno(error))
  })
  // k3s reads `password: 0123` as text, too.
  const document = parseDocument(text, { schema: 'failsafe', merge: true })
  const [error] = document.errors
  // The parser's own message quotes the line, which may hold a password.
  if (error !== undefined) throw unusable(`line ${error.linePos?.[0].line ?? 1} is not valid YAML`)
  const { mirrors, configs, auths } = fieldsOf(document.toJS())
  const read = (path: string): Promise<string> =>
    readFile(join(root, path), 'utf8').catch((cause: unknown) => {
      throw unusable(`${path}: ${describeErrno(cause)}`)
    })
  return {
    environment,
    mirrorsOf: (reference) => mirrorsIn(entryOf(mirrors, reference.registry), reference),
    credentialsOf: async (host) =>
      credentialsIn(fieldsOf(entryOf(configs, host)['auth'])) ?? credentialsIn(entryOf(auths, host)),
    async tlsOf(host): Promise<HostTls> {
      const tls = fieldsOf(entryOf(configs, host)['tls'])
      const [ca, cert, key] = ['ca_file', 'cert_file', 'key_file'].map((name) => textOf(tls[name]))
      return {
        authorities: ca === undefined ? [] : [await read(ca)],
        skipsVerification: /^(true|yes|on)$/i.test(textOf(tls['insecure_skip_verify']) ?? ''),
        ...(cert && key ? { client: { cert: await read(cert), key: await read(key) } } : {}),
      }
    },
  }
}

/** The entry of a host, or else that of `*`. */
function entryOf(map: unknown, host: string): Readonly<Record<string, unknown>> {
  const entries = fieldsOf(map)
  const name = Object.keys(entries).find((key) => canonicalHost(key) === canonicalHost(host))
  return fieldsOf(entries[name ?? '*'])
}

function mirrorsIn(
  { endpoint, rewrite }: Readonly<Record<string, unknown>>,
  { registry, repository }: RegistryReference,
): readonly Endpoint[] {
  return itemsOf(endpoint).map((item) => {
    const text = textOf(item) ?? ''
    const url = URL.parse(text.includes('://') ? text : `https://${text}`)
    if (url === null || !['http:', 'https:'].includes(url.protocol))
      throw unusable(`an endpoint of ${registry} is not an HTTP or HTTPS URL`)
    const base = `${url.origin}${url.pathname.replace(/\/+$/, '') || '/v2'}`
    return { url: base, repository: rewritten(repository, fieldsOf(rewrite)), mirrorOf: registry }
  })
}

function rewritten(repository: string, rules: Readonly<Record<string, unknown>>): string {
  for (const [pattern, replacement] of Object.entries(rules)) {
    const expression = compile(pattern)
    if (!expression.test(repository)) continue
    const goGroups = (textOf(replacement) ?? '').replaceAll(/\$\{(\d+)\}/g, '$$$1')
    return repository.replace(expression, goGroups)
  }
  return repository
}

function compile(pattern: string): RegExp {
  try {
    return new RegExp(pattern)
  } catch {
    throw unusable(`the rewrite '${pattern}' is not a regular expression`)
  }
}

function credentialsIn(auth: Readonly<Record<string, unknown>>): Credentials | undefined {
  const [username, password = '', encoded, identityToken] = [
    'username',
    'password',
    'auth',
    'identity_token',
  ].map((name) => textOf(auth[name]))
  if (username !== undefined) return { username, password }
  if (identityToken !== undefined) return { identityToken }
  return encoded === undefined ? undefined : decodeLogin(encoded)
}

function unusable(detail: string): MusterError {
  return new MusterError('ERR_REGISTRY_SETTINGS', { path: registriesPath, detail })
}
