import { resumePausesMs, retryAfterMsMax, retryPausesMs } from '../../system/retry.ts'
import type { RegistryReference } from './reference.ts'
import { dockerHub } from './reference.ts'

export type Credentials =
  | { readonly username: string; readonly password: string }
  /** An OAuth 2 refresh token, as `az acr login` stores it. */
  | { readonly identityToken: string }

/** TLS settings for one host. Certificates and keys are in PEM. */
export interface HostTls {
  /** Trusted in addition to the system's authorities. */
  readonly authorities: readonly string[]
  readonly client?: { readonly cert: string; readonly key: string }
  readonly skipsVerification?: boolean
}

/** A server that has a repository: the registry itself, or a mirror. */
export interface Endpoint {
  /** Up to and including `/v2`. Its host is spelled as in the settings, which may have the default port. */
  readonly url: string
  readonly repository: string
  /** The registry that a mirror stands in for. */
  readonly mirrorOf?: string
}

export interface Patience {
  /** A connection that is silent for this long has failed. */
  readonly silenceMs: number
  /** Pauses before the retries of a request. A download that makes progress starts over with the first. */
  readonly pausesMs: readonly number[]
  /** The same after the link has broken in the middle of a blob. Default: `pausesMs`. */
  readonly resumePausesMs?: readonly number[]
  /** A longer `Retry-After` is reported instead of awaited. */
  readonly retryAfterMsMax: number
}

export const defaultPatience: Patience = {
  silenceMs: 30_000,
  pausesMs: retryPausesMs,
  resumePausesMs,
  retryAfterMsMax,
}

/** How this machine reaches registries. The methods throw ERR_REGISTRY_SETTINGS. */
export interface RegistryAccess {
  /** Servers to pull from before the registry itself. */
  mirrorsOf(reference: RegistryReference): readonly Endpoint[]
  /** Whether a registry that has mirrors is never asked itself. */
  readonly usesOnlyMirrors?: boolean
  /** Whether a registry that does not speak TLS is asked in plain HTTP. */
  readonly allowsPlainHttp?: boolean
  credentialsOf(host: string, repository?: string): Promise<Credentials | undefined>
  tlsOf(host: string): Promise<HostTls>
  /** Has the proxy variables. */
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly patience?: Patience
}

export function endpointOf({ registry, repository }: RegistryReference): Endpoint {
  return { url: `https://${registry === dockerHub ? 'registry-1.docker.io' : registry}/v2`, repository }
}

/** Reads base64 of `USER:PASSWORD`, without the line break that `echo` adds. */
export function decodeLogin(encoded: string): Credentials {
  const [username = '', ...rest] = Buffer.from(encoded, 'base64').toString().split(':')
  return { username, password: rest.join(':').replace(/\r?\n$/, '') }
}

/** The same access, also to registries with plain HTTP or an untrusted certificate. */
export function insecure(access: RegistryAccess): RegistryAccess {
  return {
    ...access,
    allowsPlainHttp: true,
    tlsOf: async (host) => ({ ...(await access.tlsOf(host)), skipsVerification: true }),
  }
}
