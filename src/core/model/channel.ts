import type { Crypto } from './crypto.ts'
import type { Signature } from './ids.ts'
import type { MemberRecord } from './member.ts'
import type { Release, Rollout, RolloutSettings } from './rollout.ts'
import { oneLine } from './rollout.ts'
import { compareVersions } from './version.ts'

// A site that follows a channel lets one image key replace the image of its rollout with a newer one, and nothing else.

/** An image with the signature of an image key. */
export interface SignedRelease {
  readonly image: Release
  readonly signature: Signature
}

/** Whether an image is newer than all that the channel has brought. So none is tried twice, and none is a downgrade. */
export function isNewer(
  { image, channel }: Pick<RolloutSettings, 'image' | 'channel'>,
  { version }: Release,
): boolean {
  const earlier = [image?.version ?? '', channel?.after ?? ''].filter((one) => one !== '')
  return earlier.every((one) => compareVersions(version, one) > 0)
}

/** Whether a tag with this version is behind the image of the rollout. */
export function isMovedBack({ image }: Pick<RolloutSettings, 'image'>, version: string): boolean {
  return image !== null && compareVersions(version, image.version) < 0
}

/** Whether the operator's settings allow this image to replace theirs. */
export function isOfChannel(
  settings: RolloutSettings,
  { image, signature }: SignedRelease,
  { verifyOperator }: Pick<Crypto, 'verifyOperator'>,
): boolean {
  const { channel, isPaused } = settings
  if (channel === undefined || isPaused || !isNewer(settings, image)) return false
  return verifyOperator(channel.key, 'muster/release/1', image, signature)
}

/**
 * Whether the next plan may move to this image. Not while a node reboots: its failure would be blamed on the new image.
 * @param offer `since` is that of the rollout in which a node found that all can run the image
 */
export function mayAdvance(
  rollout: Rollout,
  offer: SignedRelease & { readonly since: number },
  crypto: Pick<Crypto, 'verifyOperator'>,
): boolean {
  return offer.since === rollout.since && rollout.turns.length === 0 && isOfChannel(rollout, offer, crypto)
}

/** The rollout of a newer image from the channel. The failures of the previous image do not halt it. */
export function advanced(before: Rollout, { image, signature }: SignedRelease, generation: number): Rollout {
  const { serial, image: requested } = asRequested(before)
  const followed = { signature, request: { serial, image: requested } }
  return { ...before, image, serial: before.serial + 1, since: generation, failures: [], followed }
}

/** A rollout with the serial and the image that the operator signed. */
export function asRequested(rollout: Rollout): Rollout {
  return { ...rollout, ...rollout.followed?.request }
}

/** What became of the image that the Rollout object names. */
export interface ShownChoice {
  /** A short digest of the object's `spec.image`. */
  readonly of: string
  /** A CamelCase word for the object's conditions. */
  readonly reason: string
  /** Its digest in the registry and its id. Both are empty unless it is a signed image. */
  readonly digest: string
  readonly imageId: string
}

/** What a node found when it last polled the channel, under the keys `channel`, `tag` and `choice` of its record. */
export interface ShownChannel {
  /** Whether the registry answered. If not, another node polls too. */
  readonly isReached: boolean
  readonly message: string
  /** The version that the tag last had, if that is behind the image of the rollout. */
  readonly movedBackTo?: string
  readonly choice?: ShownChoice
}

/** These `specKeys`, with what they show of the channel replaced. */
export function withChannel(
  specKeys: MemberRecord['specKeys'],
  shown: ShownChannel | undefined,
): MemberRecord['specKeys'] {
  const { channel: _, tag: __, choice: ___, ...others } = specKeys
  if (shown === undefined) return others
  const message = oneLine(shown.message).replaceAll(/[^ -~]/g, '?')
  const tag = shown.movedBackTo === undefined ? {} : { tag: shown.movedBackTo }
  const { choice } = shown
  const chosen = choice && { choice: [choice.of, choice.reason, choice.digest, choice.imageId].join(' ') }
  return { ...others, ...tag, ...chosen, channel: `${shown.isReached ? 'reached' : 'failed'} ${message}` }
}

export function shownChannel({ specKeys }: Pick<MemberRecord, 'specKeys'>): ShownChannel | undefined {
  const [, result, message = ''] = /^(reached|failed) (.*)$/.exec(specKeys['channel'] ?? '') ?? []
  if (result === undefined) return undefined
  const { tag } = specKeys
  const [, of, reason = '', digest = '', imageId = ''] =
    /^(\w+) ([A-Za-z]+) (sha256:[0-9a-f]{64}|) (\w*)$/.exec(specKeys['choice'] ?? '') ?? []
  return {
    isReached: result === 'reached',
    message,
    ...(tag !== undefined && { movedBackTo: tag }),
    ...(of !== undefined && { choice: { of, reason, digest, imageId } }),
  }
}
