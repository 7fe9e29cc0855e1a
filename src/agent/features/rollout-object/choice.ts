import type { RolloutObject, RolloutSpec, RolloutStatus } from '../../../components/kubernetes.ts'
import { parseReference, referenceText } from '../../../components/registry.ts'
import type { Channel } from '../../../core/model/rollout.ts'
import { messageOf } from '../../../errors/index.ts'
import { sha256 } from '../../../system/sha256.ts'

/** The Rollout object as a node last read it. */
export interface Asked {
  readonly spec: RolloutSpec
  /** Only if it belongs to this spec. */
  readonly resolved?: RolloutStatus['resolved']
}

/** An image of the delegated repository that the Rollout object names. */
export interface Choice {
  /** Ties the poller's finding to this value of `spec.image`. */
  readonly id: string
  readonly reference: string
  /** What the tag was resolved to, so that another poller opens the same image. */
  readonly resolved: Asked['resolved']
  readonly isSuspended: boolean
}

export interface Finding {
  readonly reason: string
  readonly message: string
}

/** What the object chooses, or why no registry is asked for it. Undefined if it names no image. */
export function choiceOf({ spec, resolved }: Asked, channel: Channel): Choice | Finding | undefined {
  const { image, suspend = false } = spec
  if (image === undefined) return undefined
  try {
    const parsed = parseReference(image.replace(/^(oci:)?/, 'oci:'))
    if (referenceText({ ...parsed, tag: undefined, digest: undefined }) !== channel.reference)
      return {
        reason: 'OtherRepository',
        message: `${image} is not in ${repositoryOf(channel)}, which the operator has delegated.`,
      }
    return {
      id: sha256(image).slice(0, 16),
      reference: referenceText(parsed),
      resolved,
      isSuspended: suspend,
    }
  } catch (error) {
    return { reason: 'InvalidImage', message: messageOf(error) }
  }
}

export function repositoryOf({ reference }: Channel): string {
  return reference.slice('oci:'.length)
}

/** Whether the object is still as muster has created it. */
export function isRecreated({ metadata, spec }: RolloutObject): boolean {
  return metadata.generation === 1 && spec === undefined
}
