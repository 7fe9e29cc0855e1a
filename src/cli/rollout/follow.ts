import { setTimeout as sleep } from 'node:timers/promises'
import type { RolloutResource } from '../../api/resources.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { durationMs } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { askRollout, carriedOut, type GivenOrder, refuseReplaced } from './order.ts'
import { newsLine, orderText, rolloutText } from './text.ts'

/** How often the agent is asked, and one that does not answer: its machine may be restarting. */
const [askIntervalMs, awayIntervalMs] = [500, 2_000]

/** The machine that is asked restarts as well. After such a silence, it does not come back by itself. */
const silenceMsMax = 900_000

/** An agent that has just started does not hear all machines yet. Those are off that stay silent for so long. */
const silentMachineMs = 15_000

/** A machine that hangs with an image has three tries of ten minutes. Then it does not come back by itself. */
const hungMachineMs = 1_800_000

/** What the agent's machine answers while it restarts. */
const restarting: readonly string[] = ['ERR_AGENT_UNREACHABLE', 'ERR_SSH']

/**
 * Shows a roll-out until it has ended, or with --no-wait until it has begun, and prints how it stands. Returns 1 if somebody has to do something about it, or after ^C,
 * which ends nothing but the view. Throws ERR_ROLLOUT_REPLACED, ERR_TIMEOUT.
 * @param order what was ordered; left out: whatever is rolled out
 */
export async function followRollout(invocation: Invocation, order?: GivenOrder): Promise<ExitCode> {
  const { flags, signal, terminal } = invocation
  const limit = flags.text('timeout')
  const limitMs = limit === undefined ? Number.POSITIVE_INFINITY : durationMs('timeout', limit)
  const view = viewOn(invocation)
  if (order !== undefined && flags.isSet('no-wait')) {
    await view.end(await carriedOut(invocation, order))
    return 0
  }
  const startedAt = performance.now()
  // Somebody who never answered does not restart either.
  let answeredAt = order === undefined ? Number.NEGATIVE_INFINITY : startedAt
  let endedAt: number | undefined
  while (!signal.aborted) {
    const rollout = await askRollout(invocation).catch((error: unknown) => {
      const isRestarting = error instanceof MusterError && restarting.includes(error.code)
      if (!signal.aborted && (!isRestarting || performance.now() - answeredAt > silenceMsMax)) throw error
      return undefined
    })
    const now = performance.now()
    if (rollout === undefined) view.say('no answer: the machine that is asked may be restarting')
    else {
      answeredAt = now
      if (order !== undefined) refuseReplaced(order, rollout)
      const end = endOf(rollout, order)
      endedAt = end === undefined ? undefined : (endedAt ?? now)
      if (end !== undefined && now - (endedAt ?? now) >= end.afterMs) {
        await view.end(rollout)
        return end.code
      }
      view.show(rollout)
    }
    if (now - startedAt >= limitMs) {
      const detail = `the roll-out goes on. ${rollout?.message ?? 'The machine that was asked does not answer'}`
      throw new MusterError('ERR_TIMEOUT', {
        seconds: Math.round(limitMs / 1_000),
        detail: detail.replace(/\.$/, ''),
      })
    }
    const pauseMs = rollout === undefined ? awayIntervalMs : askIntervalMs
    await sleep(pauseMs, undefined, { signal }).catch(() => undefined)
  }
  if (order !== undefined)
    terminal.stderr.write(
      `The roll-out of ${orderText(order)} goes on without you. \`muster upgrade status --watch\` shows it, \`muster upgrade pause --key FILE\` stops it.\n`,
    )
  return 1
}

/** The exit code if nothing more happens by itself, and after how long that is sure; undefined while something happens. */
export function endOf(
  { applied, state, reason, items }: RolloutResource,
  order: GivenOrder | undefined,
): { readonly code: ExitCode; readonly afterMs: number } | undefined {
  if (order !== undefined && applied < order.serial) return undefined
  if (reason === 'NotBack') return { code: 1, afterMs: hungMachineMs }
  if (state === 'halted' || reason === 'ServerCannot') return { code: 1, afterMs: 0 }
  if (state !== 'done' && state !== 'none') return undefined
  const isSure = !items.some(({ progress }) => progress === 'off')
  return { code: state === 'none' || reason === 'Done' ? 0 : 1, afterMs: isSure ? 0 : silentMachineMs }
}

/** What somebody sees who waits. */
interface RolloutView {
  show(rollout: RolloutResource): void
  /** Something that is not in the roll-out itself. */
  say(line: string): void
  end(rollout: RolloutResource): Promise<void>
}

/** On a terminal, one text that changes in its place. Else a line on stderr for all news, and at last data on stdout. */
function viewOn(invocation: Invocation): RolloutView {
  const { terminal } = invocation
  const format = formatOf(invocation)
  const isScreen = terminal.stdout.isTTY === true && (format === 'table' || format === 'wide')
  const screen = new Redraw(terminal.stdout)
  const textOf = (rollout: RolloutResource): string =>
    rolloutText(rollout, { wide: format === 'wide', width: terminal.stdout.columns })
  let shown = ''
  let said = ''
  const say = (line: string): void => {
    if (isScreen) screen.draw(`${shown}\n(${line})`)
    else if (line !== said) terminal.stderr.write(`${line}\n`)
    said = line
  }
  return {
    say,
    show: (rollout) => {
      shown = textOf(rollout)
      if (isScreen) screen.draw(shown)
      else say(newsLine(rollout))
    },
    end: async (rollout) => {
      if (isScreen) return screen.draw(textOf(rollout))
      say(newsLine(rollout))
      await printResource(terminal, format, rollout, (view) => rolloutText(rollout, view))
    },
  }
}
