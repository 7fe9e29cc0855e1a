import type { RolloutItem, RolloutResource } from './resources.ts'
import type { NodeId } from '../core/model/ids.ts'
import type { Release } from '../core/model/rollout.ts'
import { compareVersions } from '../core/model/version.ts'
import { refuseSkew } from '../core/node/rollout-requests.ts'
import { listed } from '../core/status/phrases.ts'
import { MusterError } from '../errors/index.ts'
import { architectureNamed } from '../system/architectures.ts'
import { imageIdPrefix, isImageSet } from '../system/image-set-id.ts'

/** What must be known about an image before it is rolled out. */
export interface ImageSummary {
  /** `all` for an image set. */
  readonly architecture: string
  /** Bytes of its largest file. */
  readonly rootBytes: number
  readonly release: Pick<Release, 'id' | 'version' | 'k3sVersion'>
}

/**
 * Refuses an image that some node cannot run, before anything is signed or uploaded. Excluded nodes do not
 * count. Throws ERR_SITE_SKEW, ERR_SITE_ARCHITECTURE, ERR_SITE_NEWER, ERR_SITE_ROOM.
 */
export function checkImage(
  { release, architecture, rootBytes }: ImageSummary,
  { items }: Pick<RolloutResource, 'items'>,
  without: readonly NodeId[],
): void {
  const skew = refuseSkew(
    release.k3sVersion,
    items.filter(({ nodeId }) => !without.includes(nodeId)).map(({ k3sVersion }) => k3sVersion),
  )
  if (skew !== undefined) throw new MusterError('ERR_SITE_SKEW', { detail: skew.message })
  const targets = items.filter(({ nodeId, progress }) => !without.includes(nodeId) && progress !== 'foreign')
  const refuse = (
    code: 'ERR_SITE_ARCHITECTURE' | 'ERR_SITE_NEWER' | 'ERR_SITE_ROOM',
    isAffected: (item: RolloutItem) => boolean,
    detail: (names: string) => string,
  ): void => {
    const names = targets.filter(isAffected).map(({ name }) => name)
    if (names.length === 0) return
    throw new MusterError(code, { detail: detail(listed(names)), name: names[0] ?? '' })
  }
  const isSet = isImageSet(release.id)
  refuse(
    'ERR_SITE_ARCHITECTURE',
    ({ arch }) => !isSet && arch !== '' && architectureNamed(arch) !== architecture,
    (names) => `it is for ${architecture}, which ${names} cannot run`,
  )
  const isNewer = ({ system, arch }: RolloutItem): boolean =>
    system !== null &&
    !imageIdPrefix(release.id, architectureNamed(arch)).startsWith(system.imageId) &&
    compareVersions(system.version, release.version) >= 0
  refuse('ERR_SITE_NEWER', isNewer, (names) => {
    const versions = new Set(targets.filter(isNewer).map(({ system }) => system?.version ?? ''))
    return `it is version ${release.version}, but ${[...versions].join(', ')} is running on ${names}`
  })
  refuse(
    'ERR_SITE_ROOM',
    ({ system }) => system !== null && system.roomBytes < rootBytes,
    (names) => `it needs ${mebibytes(rootBytes)} in a slot, and the slots on ${names} are smaller`,
  )
}

function mebibytes(bytes: number): string {
  return `${Math.ceil(bytes / 1_048_576)} MiB`
}
