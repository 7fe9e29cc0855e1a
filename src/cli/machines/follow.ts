import { setTimeout as sleep } from 'node:timers/promises'
import type { MachineItem, MachineSurvey, MachineWatch } from '../../client/connect/machines.ts'
import { unlessAborted } from '../../client/connect/site-socket.ts'
import { hasCluster } from '../../client/folder/cluster.ts'
import { pollPauseMs } from '../../client/poll-pause.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { folded, formatTable } from '../../terminal/table.ts'
import type { Invocation } from '../command.ts'
import { isAnsweredYes } from '../operator-key.ts'
import { askForDisk, discardInput } from './confirm.ts'
import { lacksRights } from './start.ts'
import { lossText, machineColumns } from './text.ts'

const pollMs = 1_000

/** Once the API is ready, how long the machines that are still on their way are waited for. */
const stragglersMs = 180_000

/** Shows the machines until kubectl can work. Throws ERR_TIMEOUT. */
export async function followMachines(
  invocation: Invocation,
  watch: MachineWatch,
  timeoutMs: number,
): Promise<void> {
  const { signal } = invocation
  using screen = new MachineScreen(invocation, watch)
  const giveUpAt = performance.now() + timeoutMs
  let apiSince: number | undefined
  for (;;) {
    const askedAt = performance.now()
    const survey = await unlessAborted(watch.poll(), signal)
    screen.show(survey)
    await screen.offerBootstrap(survey)
    const now = performance.now()
    apiSince = survey.hasApi ? (apiSince ?? now) : undefined
    const isSettled =
      !screen.isAsking && survey.items.every(({ state }) => ['ready', 'offline', 'stopped'].includes(state))
    if (apiSince !== undefined && (isSettled || now >= Math.min(apiSince + stragglersMs, giveUpAt))) return
    if (now >= giveUpAt) {
      const states = survey.items.map(({ name, state }) => `${name} is ${state}`).join(', ')
      throw new MusterError('ERR_TIMEOUT', {
        seconds: Math.round(timeoutMs / 1_000),
        detail: states || survey.tried,
      })
    }
    // A poll that found no node was slow because it searched.
    const busyMs = survey.tried === '' ? now - askedAt : 0
    const pauseMs = pollPauseMs(pollMs, busyMs, giveUpAt - now)
    await unlessAborted(
      sleep(pauseMs, undefined, { signal }).catch(() => undefined),
      signal,
    )
  }
}

/** A table and its questions at a terminal; elsewhere, one line for each change. */
class MachineScreen implements Disposable {
  readonly #invocation: Invocation
  readonly #watch: MachineWatch
  readonly #redraw: Redraw
  readonly #asked = new Set<string>()
  #lines: readonly string[] = []
  #question: { readonly key: string; readonly withdrawn: AbortController } | undefined
  /** After a question was withdrawn, an answer that was meant for it must not erase another machine. */
  #mayAsk: boolean

  constructor(invocation: Invocation, watch: MachineWatch) {
    this.#invocation = invocation
    this.#watch = watch
    this.#redraw = new Redraw(invocation.terminal.stderr)
    this.#mayAsk = invocation.terminal.stdin.isTTY === true
  }

  get isAsking(): boolean {
    return this.#question !== undefined
  }

  show({ items, tried }: MachineSurvey): void {
    const { stderr } = this.#invocation.terminal
    const searching = `Waiting for machines: boot them from this site's ISO, on this computer's network (${tried}).`
    if (stderr.isTTY !== true) {
      const lines =
        items.length === 0
          ? [searching]
          : items.map(({ name, state, message }) => `${name} ${state}: ${message}`)
      for (const line of lines) if (!this.#lines.includes(line)) stderr.write(`${line}\n`)
      this.#lines = lines
    } else if (this.#question === undefined) {
      const width = this.#redraw.columns
      this.#redraw.draw(
        items.length === 0
          ? folded(searching, width, 0)
          : formatTable(machineColumns(items), items, { width }),
      )
      const next = items.find((item) => item.erasable.length > 0 && !this.#asked.has(keyOf(item)))
      if (next !== undefined && this.#mayAsk) void this.#ask(next)
    } else if (!items.map(keyOf).includes(this.#question.key)) {
      this.#mayAsk = false
      this.#question.withdrawn.abort()
    }
  }

  /** Asks once, if the site has no cluster and its machines have all come up only to join one. */
  async offerBootstrap({ items }: MachineSurvey): Promise<void> {
    const { site, terminal } = this.#invocation
    if (!this.#mayAsk || this.isAsking || this.#asked.has('bootstrap') || !site || hasCluster(site)) return
    if (items.length === 0 || items.some(({ state }) => state !== 'joining' && state !== 'offline')) return
    if (!lacksRights(await this.#watch.askAboutBootstrap('GET').catch(() => []))) return
    this.#asked.add('bootstrap')
    terminal.stderr.write(
      `\nThese machines wait for a cluster, and this folder knows none. If ${site.settings().name} has run before, switch it on instead.\n`,
    )
    await discardInput(terminal.stdin)
    if (await isAnsweredYes(this.#invocation, 'Bootstrap a new cluster?'))
      await this.#watch.askAboutBootstrap('POST')
    this.#redraw.forget()
  }

  [Symbol.dispose](): void {
    this.#question?.withdrawn.abort()
  }

  async #ask(machine: MachineItem): Promise<void> {
    const { terminal } = this.#invocation
    this.#question = { key: keyOf(machine), withdrawn: new AbortController() }
    this.#asked.add(this.#question.key)
    terminal.stderr.write(`\n${lossText(machine, machine.erasable, this.#invocation.site?.settings().name)}`)
    try {
      const disk = await askForDisk({ terminal, signal: this.#question.withdrawn.signal }, machine.erasable)
      if (disk !== undefined) await this.#watch.erase(machine, disk)
    } catch (error) {
      terminal.stderr.write(`${messageOf(error)}\n`)
    }
    this.#question = undefined
    this.#redraw.forget()
  }
}

function keyOf({ id, erasable }: MachineItem): string {
  return [id, ...erasable.map((disk) => disk.id)].join()
}
