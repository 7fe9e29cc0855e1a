import { MusterError } from '../../errors/index.ts'

/** The name of an image in a registry. */
export interface RegistryReference {
  /** Host and port; `docker.io` if the name has none. */
  readonly registry: string
  readonly repository: string
  readonly tag: string | undefined
  /** `sha256:…`. It takes precedence over the tag. */
  readonly digest: string | undefined
}

export const dockerHub = 'docker.io'

const hostPattern = /^([a-z0-9]([a-z0-9.-]*[a-z0-9])?|\[[0-9a-f:]+\])(:\d{1,5})?$/i
const componentPattern = /^[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*$/
export const tagPattern: RegExp = /^\w[\w.-]{0,127}$/
export const digestPattern: RegExp = /^sha256:[0-9a-f]{64}$/
/** The limit of registries for a host and a repository together. */
const nameLengthMax = 255

/** Reads `oci:[REGISTRY/]REPOSITORY[:TAG][@DIGEST]` with Docker's defaults. Throws ERR_REGISTRY_REFERENCE. */
export function parseReference(text: string): RegistryReference {
  const invalid = (detail: string): MusterError =>
    // A password in the reference must not reach a log.
    new MusterError('ERR_REGISTRY_REFERENCE', {
      reference: text.replace(/^((?:(?:oci|docker):)?(?:(?:\w+:)?\/\/)?).*@(?!sha\d+:)/s, '$1…@'),
      detail,
    })
  const rest = /^(?:oci|docker):(?:\/\/)?(.*)$/s.exec(text)?.[1]
  if (rest === undefined) throw invalid('it does not begin with `oci:`')
  if (rest.includes('://')) throw invalid('a registry is named by host and port, without a scheme')
  const [, name = '', tag, digest] = /^(.*?)(?::([^:/@]*))?(?:@([^/]*))?$/s.exec(rest) ?? []
  const [first = '', ...others] = name.split('/')
  const hasHost = others.length > 0 && (/[.:]/.test(first) || first === 'localhost')
  const registry = hasHost ? canonicalHost(first) : dockerHub
  const path = hasHost ? others : [first, ...others]
  if (name.length > nameLengthMax) throw invalid(`its name is longer than ${nameLengthMax} characters`)
  if (!hostPattern.test(registry) || !URL.canParse(`https://${registry}`))
    throw invalid('its registry is not a host with an optional port')
  if (!path.every((component) => componentPattern.test(component)))
    throw invalid('a repository consists of lowercase letters and digits, separated by . _ - or /')
  if (tag !== undefined && !tagPattern.test(tag))
    throw invalid('a tag consists of up to 128 letters, digits and . _ -')
  if (digest !== undefined && !digestPattern.test(digest))
    throw invalid('a digest is `sha256:` and 64 hexadecimal digits')
  const repository = (registry === dockerHub && path.length === 1 ? ['library', ...path] : path).join('/')
  return { registry, repository, tag: tag ?? (digest === undefined ? 'latest' : undefined), digest }
}

/** A reference in full, as `parseReference` reads it. */
export function referenceText({ registry, repository, tag, digest }: RegistryReference): string {
  return `oci:${registry}/${repository}${tag === undefined ? '' : `:${tag}`}${digest === undefined ? '' : `@${digest}`}`
}

/** One name for all of Docker Hub's hosts. */
export function canonicalHost(host: string): string {
  const lower = host.toLowerCase()
  return ['index.docker.io', 'registry-1.docker.io'].includes(lower) ? dockerHub : lower
}
