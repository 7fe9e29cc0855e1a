import { createPublicKey } from 'node:crypto'
import type { RolloutResource } from '../../api/resources.ts'
import { orElse } from '../../core/model/or-else.ts'
import { restartOf } from '../../core/model/rollout.ts'
import { targetText } from '../../core/status/rollout-machine.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { parseReference } from '../../os/registry/reference.ts'
import { keyInHex } from '../../system/key-in-hex.ts'
import type { Session } from '../session.ts'
import type { DelegateOptions } from '../types.ts'
import { awaitApplied } from './follow.ts'
import { referenceLengthMax } from './registry-image.ts'
import { abortedRollout, excludedAfter, faultOf, readClusterRollout, submitRollout } from './requests.ts'

/** How soon an image that could not be opened is tried again: its build may still be pushing it. */
const intervalSeconds = 30

const settled: ReadonlySet<string> = new Set(['done', 'foreign', 'left-out'])

/** An unfinished rollout goes on, and settings that are not given keep their values. Throws ERR_USAGE. */
export async function delegateRollout(
  session: Session,
  repository: string | undefined,
  options: DelegateOptions,
): Promise<RolloutResource> {
  const named = repository === undefined ? undefined : repositoryOf(repository)
  const operatorKey = await session.key()
  const current = await readClusterRollout(session)
  const reference = named ?? (current.channel?.isDelegated ? current.channel.reference : undefined)
  if (reference === undefined) throw usage('name the repository: --repository oci:REGISTRY/REPOSITORY')
  const pace = { ...current.pace, ...options.strategy }
  const without = excludedAfter(current, current.without, options)
  const key = await imageKeyOf(session, options)
  const { image, config } = withoutFailed(session, current)
  if (current.channel !== undefined && current.channel.reference !== reference)
    session.warn('channel-ended', `the site will no longer follow ${current.channel.reference}`)
  const after =
    (image !== null && current.channel ? undefined : current.image?.version) ?? current.channel?.after ?? ''
  const channel = { reference, key, intervalSeconds, after, isDelegated: true }
  // A restart that is over would seem to begin again.
  const isOver =
    current.serial === current.applied && current.items.every(({ progress }) => settled.has(progress))
  const restart = isOver ? undefined : restartOf(current)
  return awaitApplied(
    session,
    await submitRollout(session, operatorKey, current, { image, config, restart, pace, without, channel }),
  )
}

/** Any request clears the failures, and the next node would try what has failed. */
function withoutFailed(
  session: Session,
  current: RolloutResource,
): Pick<RolloutResource, 'image' | 'config'> {
  if (current.state !== 'halted') return current
  const failed = (['image', 'config'] as const).filter((kind) => faultOf(kind, current, current) === 'failed')
  session.warn(
    'failed-release-dropped',
    `what has failed is dropped from the rollout of ${targetText(current)}, and is not retried`,
  )
  // The node on which it failed may have been removed.
  return failed.length === 0
    ? abortedRollout(current)
    : { ...current, ...Object.fromEntries(failed.map((kind) => [kind, null])) }
}

function repositoryOf(text: string): string {
  const name = text.replace(/^oci:(\/\/)?/, '')
  const { registry, repository } = parseReference(`oci:${name}`)
  const reference = `oci:${registry}/${repository}`
  if (/[:@][^/]*$/.test(name)) throw usage(`the Rollout object chooses the tag, so delegate ${reference}`)
  if (reference.length > referenceLengthMax)
    throw usage(`the repository's name is longer than ${referenceLengthMax} characters`)
  return reference
}

/** A key that only the node has named must be confirmed, because the operator key signs it. */
async function imageKeyOf(session: Session, { imageKey }: DelegateOptions): Promise<string> {
  const hexOf = (pem: string): string => orElse(() => keyInHex(createPublicKey(pem)), '')
  const trusted = new Set((await session.call('GET /v1/image-keys')).keys.map(hexOf).filter(Boolean))
  const [key] = trusted
  if (key === undefined) throw new MusterError('ERR_SITE_ENTRY')
  if (imageKey !== undefined) {
    if (trusted.has(hexOf(imageKey))) return hexOf(imageKey)
    throw usage(
      'this is not an image key that the node trusts. After a change of that key, run `muster rollout start` first',
    )
  }
  if (trusted.size > 1) throw usage('the node trusts several image keys: choose one with --verify-key FILE')
  const text = `The request accepts every newer image of this key, as the node reports it:\n  key: ${key}\n`
  await session.confirm({ action: 'settings', nodes: [], addresses: [], settings: { key }, text })
  return key
}
