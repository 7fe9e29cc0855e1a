import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseDocument } from 'yaml'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { isMissing } from '../../system/files.ts'
import { tlsText } from '../../system/pem.ts'
import type { Credentials, Endpoint, HostTls, RegistryAccess } from './access.ts'
import { decodeLogin } from './access.ts'
import { fieldsOf, itemsOf, textOf } from '../../core/model/json.ts'
import type { RegistryReference } from './reference.ts'
import { canonicalHost } from './reference.ts'

/** The settings of k3s that apply to a pull, apart from registries.yaml. */
export interface PullSettings extends Pick<RegistryAccess, 'environment'> {
  /** `--private-registry`: the path of registries.yaml. Empty: the default. */
  readonly privateRegistry: string
  /** `--disable-default-registry-endpoint`. */
  readonly disablesDefaultEndpoint: boolean
}

type Unusable = (detail: string) => MusterError

/**
 * Reads mirrors, credentials and authorities from k3s' registries.yaml. Throws ERR_REGISTRY_SETTINGS.
 * @param root prefix of all paths; empty on a machine
 */
export async function nodeAccess(
  root: string,
  environment: RegistryAccess['environment'],
  { privateRegistry, disablesDefaultEndpoint = false }: Partial<Omit<PullSettings, 'environment'>> = {},
): Promise<RegistryAccess> {
  const registriesPath = privateRegistry || '/etc/rancher/k3s/registries.yaml'
  const unusable: Unusable = (detail) =>
    new MusterError('ERR_REGISTRY_SETTINGS', { path: registriesPath, detail })
  const text = await readFile(join(root, registriesPath), 'utf8').catch((error: unknown) => {
    if (isMissing(error)) return ''
    throw unusable(describeErrno(error))
  })
  const { mirrors, configs, auths } = fieldsOf(parseYaml(text, unusable))
  const read = (path: string): Promise<string> =>
    readFile(join(root, path))
      .then(tlsText)
      .catch((cause: unknown) => {
        throw unusable(`${path}: ${describeErrno(cause)}`)
      })
  return {
    environment,
    usesOnlyMirrors: disablesDefaultEndpoint,
    mirrorsOf(reference) {
      const { registry } = reference
      const found = mirrorsIn(entryOf(mirrors, registry), reference, unusable)
      if (found.length > 0 || !disablesDefaultEndpoint || keyOf(mirrors, registry) === undefined) return found
      throw unusable(
        `${registry} has no endpoint in \`mirrors\`, and k3s runs with --disable-default-registry-endpoint`,
      )
    },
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

/** The parser's own messages quote the text, which may hold a password. */
function parseYaml(text: string, unusable: Unusable): unknown {
  // k3s reads `password: 0123` as text, too.
  const document = parseDocument(text, { schema: 'failsafe', merge: true })
  const [error] = document.errors
  if (error !== undefined) throw unusable(`line ${error.linePos?.[0].line ?? 1} is not valid YAML`)
  try {
    return document.toJS()
  } catch {
    throw unusable('a YAML alias cannot be resolved: quote values that begin with `*`')
  }
}

/** The key of a host, or else `*`; undefined if the map has neither. */
function keyOf(map: unknown, host: string): string | undefined {
  const keys = Object.keys(fieldsOf(map))
  return keys.find((key) => canonicalHost(key) === canonicalHost(host)) ?? keys.find((key) => key === '*')
}

function entryOf(map: unknown, host: string): Readonly<Record<string, unknown>> {
  return fieldsOf(fieldsOf(map)[keyOf(map, host) ?? '*'])
}

function mirrorsIn(
  { endpoint, rewrite }: Readonly<Record<string, unknown>>,
  { registry, repository }: RegistryReference,
  unusable: Unusable,
): readonly Endpoint[] {
  return itemsOf(endpoint).map((item) => {
    const text = textOf(item) ?? ''
    const url = URL.parse(text.includes('://') ? text : `https://${text}`)
    if (url === null || !['http:', 'https:'].includes(url.protocol))
      throw unusable(`an endpoint of ${registry} is not an HTTP or HTTPS URL`)
    // A default port stays, as in the keys of `configs`.
    const port = url.port === '' ? (/^(?:\w+:\/\/)?[^/]*(:\d+)(?:\/|$)/.exec(text)?.[1] ?? '') : ''
    const base = `${url.origin}${port}${url.pathname.replace(/\/+$/, '') || '/v2'}`
    return { url: base, repository: rewritten(repository, fieldsOf(rewrite), unusable), mirrorOf: registry }
  })
}

function rewritten(repository: string, rules: Readonly<Record<string, unknown>>, unusable: Unusable): string {
  for (const [pattern, replacement] of Object.entries(rules)) {
    const expression = compile(pattern, unusable)
    if (!expression.test(repository)) continue
    const goGroups = (textOf(replacement) ?? '').replaceAll(/\$\{(\d+)\}/g, '$$$1')
    return repository.replace(expression, goGroups)
  }
  return repository
}

function compile(pattern: string, unusable: Unusable): RegExp {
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
