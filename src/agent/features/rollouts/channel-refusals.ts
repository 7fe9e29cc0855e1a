import { checkImage } from '../../../api/check-image.ts'
import type { RolloutResource } from '../../../api/resources.ts'
import type { PublishedImage } from '../../../components/registry.ts'
import { isNewer, type ShownChannel } from '../../../core/model/channel.ts'
import { isRunning, type Rollout } from '../../../core/model/rollout.ts'
import { type ErrorCode, messageOf, MusterError } from '../../../errors/index.ts'

/** Why an image in a registry is not rolled out. The Rollout object shows the reason in its conditions. */
export interface Refusal {
  readonly reason:
    | 'ImageUnsigned'
    | 'ImageNotFound'
    | 'ImageOlder'
    | 'ImageRefused'
    | 'VersionSkew'
    | 'RegistryFailed'
    | 'Halted'
    | 'Paused'
    | 'Pending'
  readonly message: string
}

const reasons: Partial<Record<ErrorCode, Refusal['reason']>> = {
  ERR_SITE_SIGNATURE: 'ImageUnsigned',
  ERR_SITE_NEWER: 'ImageOlder',
  ERR_SITE_SKEW: 'VersionSkew',
  ERR_REGISTRY_NOT_FOUND: 'ImageNotFound',
  ERR_REGISTRY_UNREACHABLE: 'RegistryFailed',
  ERR_REGISTRY_SETTINGS: 'RegistryFailed',
  ERR_REGISTRY_DENIED: 'RegistryFailed',
  ERR_REGISTRY_RATE_LIMIT: 'RegistryFailed',
  ERR_REGISTRY_RESPONSE: 'RegistryFailed',
}

export function refusalOf(error: unknown): Refusal {
  const reason = error instanceof MusterError ? (reasons[error.code] ?? 'ImageRefused') : 'RegistryFailed'
  // A node's record has room for one short line.
  return { reason, message: messageOf(error).replaceAll(/(sha256:\w{12})\w+/g, '$1') }
}

/** Undefined if the image may be offered to the voters. */
export function blockerOf(
  found: PublishedImage,
  rollout: Rollout,
  readProgress: () => RolloutResource,
): Refusal | undefined {
  const { channel, config, failures, without } = rollout
  if (found.key !== channel?.key)
    return {
      reason: 'ImageUnsigned',
      message: 'it is signed by another image key than the one that the site follows.',
    }
  if (!isNewer(rollout, found.image))
    return {
      reason: 'ImageOlder',
      message: `it is not newer than ${rollout.image?.version ?? channel.after}.`,
    }
  if (rollout.isPaused) return { reason: 'Paused', message: 'the rollout is paused.' }
  const progress = readProgress()
  if (progress.serial > progress.applied)
    return { reason: 'Pending', message: "the operator's request comes first." }
  // A new image would clear the failure, and the next node would try the same configuration.
  const failed = progress.items.filter(({ nodeId }) => failures.some((one) => one.nodeId === nodeId))
  if (config !== null && failed.some(({ system }) => !isRunning(system ?? undefined, 'config', config)))
    return { reason: 'Halted', message: 'the rollout of a configuration has failed.' }
  try {
    checkImage({ ...found, release: found.image }, progress, without)
    return undefined
  } catch (error) {
    const { reason, message } = refusalOf(error)
    // The caller has its own first half of the sentence.
    return { reason, message: message.replace(/^[^:]*: /, '') }
  }
}

/** Another node would find the same if the registry has answered. */
export function shownFailure(error: unknown): ShownChannel {
  const code = error instanceof MusterError ? error.code : ''
  if (code === 'ERR_SITE_SIGNATURE')
    return {
      isReached: true,
      message: "The channel's image is ignored: no image key of this site has signed it.",
    }
  const isLocal = ['ERR_REGISTRY_UNREACHABLE', 'ERR_REGISTRY_SETTINGS', 'ERR_REGISTRY_DENIED'].includes(code)
  return { isReached: !isLocal, message: messageOf(error) }
}
