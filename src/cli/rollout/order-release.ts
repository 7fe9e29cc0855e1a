import type { KeyFile } from '../../agent/api/operator.ts'
import type { RolloutResource } from '../../api/resources.ts'
import type { Release, RolloutSettings } from '../../core/model/rollout.ts'
import { hasTarget, isRunning } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import { targetText } from '../../core/status/rollout-machine.ts'
import { MusterError } from '../../errors/index.ts'
import type { Invocation } from '../command.ts'
import { askRollout, type GivenOrder, giveOrder } from './order.ts'
import { orderText } from './text.ts'

type Kind = 'image' | 'config'

/** A release that all machines are to get. */
export interface NewRelease {
  readonly kind: Kind
  readonly release: Release
  readonly change: Pick<RolloutSettings, 'pace' | 'without' | 'isPaused'>
  /** Has it written on the machine that is asked. */
  readonly bring: () => Promise<void>
}

/**
 * Brings a release to the machine that is asked, and orders it for all. Where the same was ordered already, nothing is left
 * to do: whoever gives the command again only waits. Undefined after ^C. Throws ERR_ROLLOUT_REPLACED.
 */
export async function orderRelease(
  invocation: Invocation,
  key: KeyFile,
  { kind, release, change, bring }: NewRelease,
): Promise<GivenOrder | undefined> {
  const { signal, terminal } = invocation
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const noun = kind === 'image' ? 'image' : 'configuration'
  let isSigned = false
  try {
    const before = await askRollout(invocation)
    const { serial, pace, without } = before
    const isSame =
      before[kind]?.id === release.id &&
      sameData({ pace, without }, { pace: change.pace, without: change.without })
    // One that is halted or paused stays so: another machine would try what has failed. `upgrade resume` is for that.
    if (isSame) {
      // The only machine that had it may be gone for good.
      if (before.items.some(({ progress }) => progress === 'getting')) await bring().catch(ignoreBusy)
      say(`${noun[0]?.toUpperCase()}${noun.slice(1)} ${before[kind]?.version} is ordered already.`)
      return before
    }
    if (hasTarget(before) && before.state !== 'done')
      say(`This replaces the roll-out of ${orderText(before)}, which has not ended.`)
    await bring()
    signal.throwIfAborted()
    // That took a while: if somebody else gave an order meanwhile, a person has to decide.
    const now = await askRollout(invocation)
    if (now.serial !== serial) {
      const detail = `${orderText(now)} was ordered while this ${noun} was sent`
      throw new MusterError('ERR_ROLLOUT_REPLACED', { detail })
    }
    const other = kind === 'image' ? 'config' : 'image'
    const kept = hasFailed(other, now) ? null : now[other]
    if (kept === null && now[other] !== null)
      say(
        `This order leaves out what failed: ${targetText({ image: null, config: null, [other]: now[other] })}.`,
      )
    isSigned = true
    return await giveOrder(invocation, key, now, { ...change, [other]: kept, [kind]: release })
  } catch (error) {
    if (!signal.aborted) throw error
    say(isSigned ? '`muster upgrade status` says whether the order counts.' : 'Nothing was ordered.')
    return undefined
  }
}

/** A machine that is just getting the release from others needs it from nobody else. */
function ignoreBusy(error: unknown): void {
  if (!(error instanceof Error && 'code' in error && error.code === 'ERR_IMAGES_BUSY')) throw error
}

/** Whether a machine went back from what was ordered: another order must not bring that to the others after all. */
function hasFailed(kind: Kind, present: RolloutResource): boolean {
  const release = present[kind]
  return (
    release !== null &&
    present.items.some(
      ({ progress, system }) => progress === 'refused' && !isRunning(system ?? undefined, kind, release),
    )
  )
}
