import type { RolloutItem, RolloutResource } from '../../../api/resources.ts'
import type { Logger } from '../../../components/index.ts'
import type { OpenPublished, PublishedImage } from '../../../components/registry.ts'
import type { ChannelReport } from '../../../core/input.ts'
import type { ShownChannel } from '../../../core/model/channel.ts'
import { isMovedBack } from '../../../core/model/channel.ts'
import type { Hash } from '../../../core/model/ids.ts'
import type { Channel, Rollout } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { messageOf, MusterError } from '../../../errors/index.ts'
import { backoffMs } from '../../../system/backoff.ts'
import { askedPauseMs } from '../../../system/refusal.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Choice } from '../rollout-object/choice.ts'
import { blockerOf, refusalOf, shownFailure } from './channel-refusals.ts'
import { retries } from './failures.ts'
import type { Time } from '../../../system/time.ts'
import { isMixed, mayBeMixed } from '../../../api/site-architectures.ts'
import { type Architecture, architectureNamed } from '../../../system/architectures.ts'
import { imageSetSuffix, isImageSet } from '../../../system/image-set-id.ts'

/** A node that has just started sees no others, and would take itself for the poller. */
const settleMs = 6_000

/** How often the tag is polled at least while a node waits to reboot: moving it back must stop the rollout soon. */
const recheckMs = 60_000

/** What the poller needs to know of the cluster. */
export interface ChannelSituation {
  /** As the plan has it. */
  readonly rollout: Rollout
  /** Whether this node is to ask the registry. */
  readonly isPoller: boolean
  /** In a delegated rollout, what the Rollout object names. It is the `reference` of the channel above. */
  readonly choice?: Choice
}

export interface ChannelPollerInit {
  /** Undefined if the site follows no channel. */
  readonly situation: () => ChannelSituation | undefined
  /** Whether this node should poll for the Rollout object, and cannot read it. */
  readonly isCutOff?: () => boolean
  readonly progress: () => RolloutResource
  readonly open: OpenPublished
  readonly report: (report: ChannelReport) => void
  readonly logger: Pick<Logger, 'warn'>
  readonly time: Time
}

/**
 * Polls the channel that the site follows, if this is the node that does. It offers a newer image to the voters, and then
 * downloads its chunks for all nodes. It stores nothing, so any node can take over.
 */
export class ChannelPoller implements Controller {
  readonly name = 'channel'
  readonly everyMs = 2_000
  /** A slow registry, with mirrors and retries. */
  readonly hangsAfterMs = 3_600_000
  readonly #init: ChannelPollerInit
  /** What the tag pointed to at the last poll, or why that is not known or not trusted. */
  #found: PublishedImage | { readonly error: unknown } | undefined
  /** The image of the rollout. It stays open if the tag moves on. */
  #target: PublishedImage | undefined
  #channel: Channel | undefined
  /** The reference of the last poll. */
  #asked: string | undefined
  #pollAt = 0
  #recheckAt = 0
  /** The version that the tag last had. A failed poll must not continue a rollout that the tag has stopped. */
  #tagged: string | undefined
  /** Consecutive polls that did not reach the registry. */
  #failures = 0
  #polling: Promise<void> | undefined
  #reported: ChannelReport = {}

  constructor(init: ChannelPollerInit) {
    this.#init = init
  }

  close(): void {
    this.#keep(undefined, undefined)
  }

  /** A chunk of the rollout's image from the registry; undefined if peers are to be asked for it. */
  async fetch(chunk: Hash): Promise<Uint8Array | undefined> {
    const { rollout, isPoller } = this.#init.situation() ?? {}
    if (isPoller !== true || rollout?.channel === undefined) return undefined
    const isSet = isImageSet(rollout.image?.id)
    if (!isSet && !this.#isOnlySource(rollout)) return undefined
    if (this.#found === undefined) await this.#poll(rollout.channel, rollout)
    const target = this.#targetOf(rollout)
    if (isSet && !this.#isOnlySource(rollout, target?.architectureOf?.(chunk))) return undefined
    return target?.read(chunk).catch((error: unknown) => {
      // An image keeps the credentials and mirrors that it was opened with.
      const found = this.#found
      if (
        found === undefined ||
        found === target ||
        !('image' in found) ||
        !sameData(found.image, target.image)
      )
        throw error
      this.#keep(found, found)
      return found.read(chunk)
    })
  }

  async reconcile(): Promise<void> {
    const { situation, time } = this.#init
    const { rollout, isPoller } = situation() ?? {}
    const channel = isPoller === true ? rollout?.channel : undefined
    if (!sameData(channel, this.#channel)) {
      // A download may have begun before this node noticed that it polls.
      if (this.#channel !== undefined || channel?.reference !== this.#asked) this.#keep(undefined, undefined)
      this.#channel = channel
      this.#tagged = undefined
      this.#pollAt = time.now() + settleMs
      this.#recheckAt = time.now() + recheckMs
    }
    if (this.#init.isCutOff?.())
      return this.#report({
        shown: { isReached: false, message: 'The polling node cannot read the Rollout object.' },
      })
    if (channel === undefined || rollout === undefined) return this.#report({})
    // While the poller reboots, the next node would take over only to find the same image.
    if (rollout.turns.length > 0 && this.#found === undefined) return
    if (this.#isDue()) {
      this.#targetOf(rollout)
      await this.#poll(channel, rollout)
      const askedMs = askedPauseMs(this.#error)
      this.#pollAt =
        time.now() + Math.max(askedMs, Math.min(1_000 * channel.intervalSeconds, this.#backoffMs()))
      if (askedMs > recheckMs) this.#recheckAt = time.now() + askedMs
    }
    const { rollout: current, choice } = situation() ?? {}
    if (current !== undefined && sameData(current.channel, channel))
      this.#report(choice ? this.#judgeChoice(current, choice) : this.#judge(current))
  }

  #isDue(): boolean {
    const { time, progress } = this.#init
    const now = time.now()
    if (now < Math.min(this.#pollAt, this.#recheckAt)) return false
    this.#recheckAt = now + recheckMs
    // The object's tag is resolved once.
    const isPinned =
      this.#init.situation()?.choice?.resolved !== undefined &&
      this.#found !== undefined &&
      'image' in this.#found
    if (isPinned) this.#pollAt = this.#recheckAt
    return (
      now >= this.#pollAt || progress().items.some((item) => ['getting', 'ready'].includes(item.progress))
    )
  }

  get #error(): unknown {
    return this.#found !== undefined && 'error' in this.#found ? this.#found.error : undefined
  }

  /** A node may poll before its network is up, and the interval may be a day. */
  #backoffMs(): number {
    const error = this.#error
    if (error instanceof MusterError && error.code === 'ERR_REGISTRY_UNREACHABLE')
      return backoffMs(retries, this.#failures++)
    this.#failures = 0
    return Number.POSITIVE_INFINITY
  }

  #poll({ reference }: Channel, rollout: Rollout): Promise<void> {
    const { situation } = this.#init
    const digest = situation()?.choice?.resolved?.digest
    const pin = digest && !reference.includes('@') ? `@${digest}` : ''
    // The object may name another image by the time that the registry answers.
    const isWanted = (): boolean => situation()?.rollout.channel?.reference === reference
    const poll = async (): Promise<void> => {
      this.#asked = reference
      const before = this.#found
      const [needsSet, ...otherwise] = this.#formsOf(rollout)
      const isOpen = before !== undefined && 'image' in before && isImageSet(before.image.id) === needsSet
      if (isOpen && (await before.isCurrent())) return
      const found = await this.#init
        .open(`${reference}${pin}${needsSet ? imageSetSuffix : ''}`)
        .catch((error: unknown) => {
          if (otherwise.length === 0 || refusalOf(error).reason === 'RegistryFailed') throw error
          return this.#init.open(`${reference}${pin}`)
        })
      if (isWanted()) this.#keep(found, this.#target)
      else await found.close()
    }
    this.#polling ??= poll()
      .catch((error: unknown) => (isWanted() ? this.#keep({ error }, this.#target) : undefined))
      .finally(() => (this.#polling = undefined))
    return this.#polling
  }

  /** Whether to open the images of all architectures as one. A second entry allows a single image if there is no such set. */
  #formsOf({ without, image }: Rollout): readonly boolean[] {
    const [choice, progress] = [this.#init.situation()?.choice, this.#init.progress()]
    // The object's image keeps its id, whichever nodes are offline or excluded later.
    if (choice?.resolved) return [isImageSet(choice.resolved.id)]
    if (isMixed(progress.items, without)) return [true]
    return choice && (mayBeMixed(progress, without) || isImageSet(image?.id)) ? [true, false] : [false]
  }

  #judge(rollout: Rollout): ChannelReport {
    const found = this.#found
    if (found === undefined) return {}
    if ('image' in found) this.#tagged = found.image.version
    const version = this.#tagged
    const tag = version !== undefined && isMovedBack(rollout, version) ? { movedBackTo: version } : {}
    if ('error' in found) return { shown: { ...shownFailure(found.error), ...tag } }
    const { image, signature } = found
    const has = `The channel has image ${image.version}`
    const shown = (message: string): ShownChannel => ({ isReached: true, message, ...tag })
    if (image.id === rollout.image?.id) return { shown: shown(`${has}.`) }
    const blocker = blockerOf(found, rollout, this.#init.progress)?.message
    if (blocker !== undefined) return { shown: shown(`${has}, which is not rolled out: ${blocker}`) }
    return { shown: shown(`${has}, which is next.`), offer: { since: rollout.since, image, signature } }
  }

  #judgeChoice(rollout: Rollout, { id: of, isSuspended }: Choice): ChannelReport {
    const found = this.#found
    if (found === undefined) return {}
    if ('error' in found) {
      const { reason, message } = refusalOf(found.error)
      return {
        shown: { ...shownFailure(found.error), message, choice: { of, reason, digest: '', imageId: '' } },
      }
    }
    const { image, signature } = found
    const isTarget = image.id === rollout.image?.id
    const blocker = isTarget ? undefined : blockerOf(found, rollout, this.#init.progress)
    const choice = { of, reason: blocker?.reason ?? 'Accepted', digest: digestIn(found), imageId: image.id }
    const message = `Image ${image.version} is ${blocker ? `not rolled out: ${blocker.message}` : 'chosen.'}`
    const isOffered = !isTarget && blocker === undefined && !isSuspended
    return {
      shown: { isReached: true, message, choice },
      ...(isOffered && { offer: { since: rollout.since, image, signature } }),
    }
  }

  /** Whether no peer has the image. One that the operator's request brought is on some node, which may not have said so yet. */
  #isOnlySource({ followed }: Rollout, architecture?: Architecture): boolean {
    const others = this.#init
      .progress()
      .items.filter(
        ({ self, arch }) => !self && (architecture === undefined || architectureNamed(arch) === architecture),
      )
    const holding: readonly RolloutItem['progress'][] = [
      'ready',
      'resting',
      'restarting',
      'trial',
      'done',
      ...(followed ? [] : (['silent'] as const)),
    ]
    return !others.some(({ progress }) => holding.includes(progress))
  }

  #targetOf({ image }: Rollout): PublishedImage | undefined {
    const known = [this.#target, this.#found].filter((one) => one !== undefined && 'image' in one)
    this.#keep(
      this.#found,
      known.find((one) => sameData(one.image, image)),
    )
    return this.#target
  }

  /** Closes what is no longer needed. */
  #keep(
    found: PublishedImage | { readonly error: unknown } | undefined,
    target: PublishedImage | undefined,
  ): void {
    for (const one of new Set([this.#found, this.#target]))
      if (one !== undefined && 'image' in one && one !== found && one !== target) void one.close()
    this.#found = found
    this.#target = target
  }

  #report(report: ChannelReport): void {
    if (sameData(report, this.#reported)) return
    const { shown } = report
    if (shown !== undefined && this.#found !== undefined && 'error' in this.#found)
      this.#init.logger.warn({ reason: 'ChannelNotFollowed' }, messageOf(this.#found.error))
    this.#reported = report
    this.#init.report(report)
  }
}

function digestIn({ pinned }: PublishedImage): string {
  return /sha256:\w+/.exec(pinned)?.[0] ?? ''
}
