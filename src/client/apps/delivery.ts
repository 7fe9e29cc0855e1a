import { hasOnlyManifests } from '../../apps/chart.ts'
import { appLimits } from '../../apps/limits.ts'
import { decodeChunks, openPackFiles, type PackContent, packOf } from '../../apps/pack.ts'
import type { OpenPack } from '../../apps/ports.ts'
import { type AppRelease, type ReadChunk, readRelease, unusable } from '../../apps/release.ts'
import {
  type AppAction,
  type AppRequest,
  type Delegation,
  releaseIn,
  type SignedAppRequest,
  type SiteValues,
} from '../../apps/request.ts'
import { signerOf, verifier } from '../../components/app-tools.ts'
import { type OperatorKey, signRequest, tokenOf, tokenPrimitives } from '../../components/keys.ts'
import { pollSecondsMax, pollSecondsMin } from '../../core/model/limits.ts'
import { orElse } from '../../core/model/or-else.ts'
import { keysOf } from '../../core/token/key-schedule.ts'
import { usage } from '../../errors/index.ts'
import { isInRegistry } from '../../os/model/source-name.ts'
import { parseReference, referenceText } from '../../os/registry/reference.ts'
import type { AppOptions, AppSettings } from '../types.ts'

const pollMsDefault = 300_000

/** A release with what one site adds to it, ready to be signed. */
export interface Delivery extends OpenPack {
  readonly release: AppRelease
  readonly action: Extract<AppAction, { kind: 'apply' }>
}

/** Opens a file or `oci:…`, and checks who has signed it. Throws ERR_APP_RELEASE, ERR_USAGE, ERR_REGISTRY_*. */
export async function openDelivery(source: string, options: AppOptions): Promise<Delivery> {
  const pack = await openSource(source, options.signal)
  try {
    const release = await readRelease(pack.head.apps.map(releaseIn)[0] ?? '', pack.read, verifier)
    const settings = (await options.settings?.(release.name)) ?? {}
    const { values = {}, secrets = '', secretsKey = '' } = settings
    checkSigner(source, release, settings)
    const names = release.parts.map(({ name }) => name)
    const stray = Object.keys(values).find((name) => !names.includes(name))
    if (stray !== undefined)
      throw usage(
        `there are values for ${stray}, but the parts of ${release.name} are: ${names.join(', ') || 'none'}`,
      )
    await refuseUnusedValues(release, values, pack.read)
    if (Buffer.byteLength(JSON.stringify({ values, secrets })) > appLimits.settingsBytes)
      throw usage(
        `the site's values and secrets for ${release.name} exceed ${appLimits.settingsBytes / 1_000} kB`,
      )
    const delegation = delegationOf(source, release, options)
    return {
      ...pack,
      release,
      action: {
        kind: 'apply',
        release: release.id,
        values,
        secrets,
        secretsKey,
        keepsValues: settings.secrets === undefined,
        delegation,
        mayDowngrade: true,
      },
    }
  } catch (error) {
    await pack[Symbol.asyncDispose]()
    throw error
  }
}

/** Throws ERR_USAGE. */
async function refuseUnusedValues(
  { parts }: AppRelease,
  values: SiteValues['values'],
  read: ReadChunk,
): Promise<void> {
  for (const { name, chart } of parts.filter((part) => /^\s*[^#\s]/m.test(values[part.name] ?? ''))) {
    const chunks = await Promise.all(decodeChunks(await read(chart.list)).map(({ id }) => read(id)))
    if (orElse(() => hasOnlyManifests(Buffer.concat(chunks)), false))
      throw usage(
        `there are values for ${name}, but that part is no chart, and reads none. Remove them, and pass a setting in a Secret with \`muster app secret\``,
      )
  }
}

export function signAppRequest({ privateKeyText }: OperatorKey, request: AppRequest): SignedAppRequest {
  const { signer, signature } = signRequest(privateKeyText, request, 'muster/app-request/1')
  return { kind: 'request', request, signer, signature: Buffer.from(signature).toString('hex') }
}

export function networkIdOf(token: string): string {
  return keysOf(tokenOf(token), tokenPrimitives).networkId
}

export interface MediaTerms extends Pick<AppRequest, 'networkId' | 'backsUp'> {
  readonly kind: 'iso' | 'stick'
  readonly key: OperatorKey
  readonly mayDowngrade: boolean
}

/** A release with its signed request. That of an ISO loses to any other, and only it carries the key to the secrets. */
export async function packForMedia(
  { release, read, action }: Delivery,
  terms: MediaTerms,
): Promise<PackContent> {
  const { kind, key, networkId, backsUp, mayDowngrade } = terms
  const request = {
    networkId,
    name: release.name,
    serial: kind === 'iso' ? 0 : Date.now(),
    backsUp,
    action: { ...action, mayDowngrade, secretsKey: kind === 'iso' ? action.secretsKey : '' },
  }
  return {
    ...(await packOf(release, read)),
    head: { apps: [signAppRequest(key, request)], image: null },
  }
}

async function openSource(source: string, signal: AbortSignal | undefined): Promise<OpenPack> {
  if (!isInRegistry(source))
    return { ...(await openPackFiles(source, [source])), [Symbol.asyncDispose]: async () => undefined }
  const { openPublishedPack } = await import('../../apps/registry.ts')
  const { accessOf } = await import('../../os/install/registries.ts')
  return (await openPublishedPack(source, { access: await accessOf(''), signal }))!
}

/** The operator vouches for a file of theirs, but not for whatever a registry sends. */
function checkSigner(source: string, { signer }: AppRelease, { releaseKeys = [] }: AppSettings): void {
  const trusted = releaseKeys.map((pem) => orElse(() => signerOf(pem), ''))
  if (trusted.includes('')) throw usage('a release key must be an Ed25519 key in PEM format')
  if (trusted.includes(signer) || (trusted.length === 0 && !isInRegistry(source))) return
  throw unusable(
    source,
    `it is signed by the unknown key ${signer.slice(0, 12)}. To trust that key, pass its public half with --release-key FILE`,
  )
}

function delegationOf(source: string, { signer: key }: AppRelease, options: AppOptions): Delegation | null {
  const { follow = false, delegate = false, pollMs = pollMsDefault, window = 'site' } = options
  const intervalSeconds = Math.round(pollMs / 1_000)
  if (!follow && (options.pollMs !== undefined || window !== 'site'))
    throw usage('--window and --poll-interval need --follow')
  if (!(intervalSeconds >= pollSecondsMin && intervalSeconds <= pollSecondsMax))
    throw usage('--poll-interval must be from 5s to 24h')
  if (!follow) return delegate ? { key, channel: '', intervalSeconds, window } : null
  const reference = isInRegistry(source) ? parseReference(source) : undefined
  if (reference === undefined || reference.digest !== undefined)
    throw usage('--follow needs a tag in a registry: oci:REGISTRY/REPOSITORY:TAG')
  return { key, channel: referenceText(reference), intervalSeconds, window }
}
