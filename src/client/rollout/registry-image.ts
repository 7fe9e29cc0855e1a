import { callRoute } from '../../api/call.ts'
import type { RegistryImageResource, RolloutResource } from '../../api/resources.ts'
import { pollSecondsMax, pollSecondsMin } from '../../core/model/limits.ts'
import type { Channel } from '../../core/model/rollout.ts'
import { usage } from '../../errors/index.ts'
import { isInRegistry } from '../../os/model/source-name.ts'
import { printable } from '../review.ts'
import type { Session } from '../session.ts'
import type { ImageRolloutOptions } from '../types.ts'

/** The node retries a registry that does not answer, and waits for one that limits its rate. */
const lookupMsMax = 600_000

const pollSecondsDefault = 300

/** The limit of a plan. */
export const referenceLengthMax = 256

/** Has the node look an image up. */
export function lookUpImage({ socket, signal }: Session, reference: string): Promise<RegistryImageResource> {
  return callRoute(socket, 'GET /v1/registry-image', { reference }, { signal, timeoutMs: lookupMsMax })
}

/** The channel that the options ask for, without its key. Throws ERR_USAGE. */
export function channelOf(
  reference: string,
  { follow, pollMs }: Pick<ImageRolloutOptions, 'follow' | 'pollMs'>,
  { channel }: RolloutResource,
): Omit<Channel, 'key'> | undefined {
  if (follow !== true) {
    if (pollMs !== undefined) throw usage('a poll interval applies only to a channel: add --follow')
    return undefined
  }
  if (!isInRegistry(reference) || reference.includes('@') || reference.length > referenceLengthMax)
    throw usage('only a tag in a registry can be followed, such as oci:registry.example.com/os:stable')
  const intervalSeconds =
    pollMs === undefined
      ? ((channel?.isDelegated ? undefined : channel?.intervalSeconds) ?? pollSecondsDefault)
      : Math.round(pollMs / 1_000)
  if (!(intervalSeconds >= pollSecondsMin && intervalSeconds <= pollSecondsMax))
    throw usage(`the poll interval must be between ${pollSecondsMin}s and ${pollSecondsMax / 3_600}h`)
  return { reference, intervalSeconds, after: '' }
}

/** Has confirmed what the node found in the registry, because the operator key signs it. Throws ERR_NOT_CONFIRMED. */
export function reviewImage(
  { confirm }: Session,
  { release, reference, key }: RegistryImageResource,
  isFollowed: boolean,
): Promise<void> {
  const settings = { reference, version: release.version, id: release.id, ...(isFollowed ? { key } : {}) }
  const lines = Object.entries(settings).map(([name, value]) => `  ${name}: ${printable(value)}\n`)
  const text = `The request rolls out this image, as the node found it in the registry:\n${lines.join('')}`
  return confirm({ action: 'settings', nodes: [], addresses: [], settings, text })
}
