import type { RolloutResource } from '../../api/resources.ts'
import type { ClientEvent, RolloutOptions, RolloutResult } from '../../client/types.ts'
import type { ExitCode } from '../../errors/index.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { optionsOf, statusOf } from '../agent-access.ts'
import { timeoutMsOf } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { hasSubmitted, reportOutcome } from '../outcome.ts'
import { formatOf, printResource } from '../render.ts'
import { strategyOf } from './strategy.ts'
import { headline, rolloutText } from './text.ts'

/** The options of a rollout, from the flags. Throws ERR_USAGE. */
export function rolloutOptionsOf(
  invocation: Invocation,
  onEvent?: (event: ClientEvent) => void,
): RolloutOptions {
  const { flags } = invocation
  return {
    ...optionsOf(invocation, onEvent),
    timeoutMs: timeoutMsOf(flags),
    strategy: strategyOf(flags),
    without: flags.texts('without'),
    include: flags.texts('include'),
    wait: !flags.isSet('no-wait'),
  }
}

/** Returns 3, and says so, unless the voters have applied the last request. */
export async function reportRequest(
  invocation: Invocation,
  { serial, applied }: RolloutResource,
): Promise<ExitCode> {
  if (serial <= applied) return 0
  const { conditions } = await statusOf(invocation)
  const noQuorum = conditions.find(({ type, status }) => type === 'VotersQuorum' && status === 'false')
  const withdrawal = 'run `muster rollout abort` through the same node, which ends the whole rollout'
  return reportOutcome(invocation, { applied: false, noQuorum }, '', withdrawal)
}

/**
 * Shows a rollout while a call of the client follows it. On a terminal, one table is redrawn in place. Otherwise each change
 * is a line on stderr, and the final state goes to stdout.
 */
export class RolloutView {
  readonly #invocation: Invocation
  readonly #noun: string | undefined
  readonly #screen: Redraw | undefined
  readonly #uploadLine: Redraw
  #table = ''
  #lastLine = ''
  #uploadedTenths = -1
  /** What to print if the command is interrupted now. */
  #afterInterrupt: string

  /** @param noun what the command rolls out; undefined if it only watches */
  constructor(invocation: Invocation, noun?: 'image' | 'configuration' | 'restart') {
    const { stdout, stderr } = invocation.terminal
    const isForPeople = ['table', 'wide'].includes(formatOf(invocation))
    this.#invocation = invocation
    this.#noun = noun
    this.#screen = stdout.isTTY === true && isForPeople ? new Redraw(stdout) : undefined
    this.#uploadLine = new Redraw(stderr)
    this.#afterInterrupt = noun === undefined ? '' : 'Interrupted. No rollout was started.\n'
  }

  onEvent(event: ClientEvent): void {
    if (event.type === 'upload') this.#showUpload(event)
    if (event.type === 'rollout-submitting')
      this.#afterInterrupt = 'Interrupted. `muster rollout status` shows whether the rollout has started.\n'
    if (event.type === 'rollout-started') {
      const subject = `The rollout of ${this.#noun} ${event.release.version}`
      if (!event.isNew) this.#invocation.terminal.stderr.write(`${subject} was already requested.\n`)
      this.#afterInterrupt = continuing(subject)
    }
    if (event.type === 'rollout-progress' && this.#noun === 'restart')
      this.#afterInterrupt = continuing('The restart')
    if (event.type === 'unreachable') this.#report('no response: the node may be rebooting')
    if (event.type === 'rollout-progress') this.#show(event.rollout, event.waiting)
  }

  /** Waits for the call, and prints the final state. Returns 1 if the rollout needs attention, and 3 if it goes on after ^C. */
  async finish(call: Promise<RolloutResult>): Promise<ExitCode> {
    const { signal, terminal } = this.#invocation
    try {
      const { outcome, rollout } = await call
      // The table on stdout begins with the same line, which only a failure needs on stderr too.
      const isRepeated = outcome !== 'failed' && ['table', 'wide'].includes(formatOf(this.#invocation))
      if (this.#screen !== undefined || !isRepeated) this.#show(rollout)
      if (this.#screen === undefined)
        await printResource(terminal, formatOf(this.#invocation), rollout, (view) =>
          rolloutText(rollout, view),
        )
      if (outcome === 'started') return await reportRequest(this.#invocation, rollout)
      return outcome === 'failed' ? 1 : 0
    } catch (error) {
      if (!signal.aborted) throw error
      terminal.stderr.write(this.#afterInterrupt)
      return hasSubmitted(this.#invocation) ? 3 : 1
    }
  }

  #show(rollout: RolloutResource, waiting?: string): void {
    if (this.#screen === undefined) return this.#report(waiting ?? headline(rollout))
    const wide = formatOf(this.#invocation) === 'wide'
    this.#table = rolloutText(rollout, { wide, width: this.#invocation.terminal.stdout.columns })
    return waiting === undefined ? this.#screen.draw(this.#table) : this.#report(waiting)
  }

  #report(line: string): void {
    if (this.#screen !== undefined) this.#screen.draw(`${this.#table}\n(${line})`)
    else if (line !== this.#lastLine) this.#invocation.terminal.stderr.write(`${line}\n`)
    this.#lastLine = line
  }

  #showUpload({
    release,
    share,
    source,
    sentBytes = 0,
  }: Extract<ClientEvent, { readonly type: 'upload' }>): void {
    const { stderr } = this.#invocation.terminal
    const line = `${source === undefined ? 'Uploading' : 'The node is pulling'} image ${release.version}: ${Math.floor(share * 100)} %${sentBytes > 0 ? `, ${(sentBytes / 1e6).toFixed(1)} MB sent` : ''}`
    const tenths = Math.floor(share * 10)
    if (stderr.isTTY === true) this.#uploadLine.draw(line)
    else if (tenths > this.#uploadedTenths) stderr.write(`${line}\n`)
    this.#uploadedTenths = tenths
  }
}

function continuing(subject: string): string {
  return `${subject} continues in the background. Follow it with \`muster rollout status --watch\`, or pause it with \`muster rollout pause --operator-key FILE\`.\n`
}
