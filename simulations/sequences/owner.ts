import { readOperatorKey } from '../../src/components/keys.ts'
import { persistRetryMs } from '../../src/agent/event-loop.ts'
import { errorText } from '../../src/errors/index.ts'
import {
  type Beliefs,
  type Change,
  demand,
  differences,
  fresh,
  minus,
  plus,
  unknown,
  Violation,
} from './beliefs.ts'
import { observeNode, observeSite, secretsIn } from './observe.ts'
import { BackupLedger, checkEntrances, checkLastBackup, checkRestraint, checkRollout } from './promises.ts'
import { fullPaths, readOnlyPaths } from './sandbox/files.ts'
import { Process, sleep } from './sandbox/time.ts'
import type { Cut, Mishaps, Step } from './sequence.ts'
import { type Output, runCommand } from './site/laptop.ts'
import type { Machine } from './site/machine.ts'
import { Site } from './site/site.ts'

/** How long the site gets to become what the owner believes. */
const patienceMs = 360_000
/** Longer than the interval at which nodes prune their backups. */
const fullDiskMs = 65_000
/** The longest that a node stays cut off or read-only. It is longer than a client waits for a silent agent. */
const outageMs = 70_000

/** Whether a command may end with another exit code than 0. */
export function isHindered({ full, isReadOnly, isCutOff, races }: Mishaps): boolean {
  return full !== undefined || isReadOnly === true || isCutOff === true || races === true
}

/** What a command may leave. With 0 it is in force, with 3 it may be pending, and with any other code it has changed nothing. */
function outcomesOf({ change, firstHalf }: Command, { exit, stdout }: Output): readonly Change[] {
  const printed = secretsIn(stdout).at(-1)
  if (exit === 0) return [{ ...change, ...(printed !== undefined && { token: printed }) }]
  return exit === 3 || exit === 'interrupted' ? [change, ...[firstHalf ?? []].flat(), {}] : [{}]
}

/** Two changes of the same beliefs, one after the other. Each has added to a list, or removed from it. */
function combined(before: Beliefs, first: Change, second: Change): Change {
  const lists = (['keys', 'banned', 'members'] as const).flatMap((name) => {
    const [one, other] = [first[name], second[name]]
    if (typeof one !== 'object' || typeof other !== 'object') return []
    const removed = before[name].filter((each) => !one.includes(each) || !other.includes(each))
    return [[name, minus(plus(one, ...other), ...removed)] as const]
  })
  return { ...first, ...second, ...Object.fromEntries(lists) }
}

/** A command, and what it promises. */
export interface Command {
  readonly line: string
  /** Default: any node. */
  readonly on?: Machine
  readonly change: Change
  /** What an interruption may leave, for a command that signs several requests. */
  readonly firstHalf?: Change | readonly Change[]
  /** It may refuse, and then changes nothing. */
  readonly mayRefuse?: boolean
  /** The site is broken until it has taken effect, so the owner insists. */
  readonly isRepair?: boolean
  /** How long the site may silently wait before it acts. */
  readonly delayMs?: number
}

type RivalOf = (owner: Owner, line: string, on: Machine) => Promise<Command>

/** A backup file on the laptop, and what was true when it was saved. */
export interface SavedBackup extends Beliefs {
  readonly path: string
}

/** Runs commands, and after each compares the site with what it lets them believe. */
export class Owner {
  readonly site = new Site()
  readonly ledger = new BackupLedger()
  /** Every key file by its public key, and the secret of every token that a command has printed. */
  readonly keyFiles = new Map<string, string>()
  readonly secrets = new Set<string>()
  /** Secrets and CAs that were replaced on purpose. */
  readonly revoked = new Set<string>()
  saved: readonly SavedBackup[] = []
  /** The file with which the cluster was bootstrapped, and the same with the owner's edits. */
  firstFile = ''
  file = ''
  firstNodes: readonly string[] = []
  hasRekeyed = false
  step: Omit<Step, 'run'> = {}
  readonly #past: Beliefs[] = []
  readonly #random = Process.current.fork().random
  readonly #rivalOf: RivalOf
  #count = 0

  constructor(rivalOf: RivalOf) {
    this.#rivalOf = rivalOf
  }

  get beliefs(): Beliefs {
    return this.#past.at(-1)!
  }

  /** The members that have power. */
  get nodes(): readonly Machine[] {
    return this.site.running.filter(({ id }) => this.beliefs.members.includes(id))
  }

  /** The flag that signs with any valid key. A site folder has its own. */
  get signed(): string {
    if (this.site.folder !== '' && this.pick([true, false])) return ''
    return `--operator-key ${this.pick(this.beliefs.keys)}`
  }

  /** A rising number for names and versions. */
  next(): number {
    return ++this.#count
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!
  }

  /** As `pick`, unless the step has the answer. */
  choose<const T extends string | number | boolean>(name: string, options: readonly T[]): T {
    const answer = (this.step.choices?.[name] ?? this.pick(options)) as T
    if (!options.includes(answer)) throw new Error(`${name} is one of ${options.join(', ')}`)
    return answer
  }

  /** For what the owner has changed without a command. */
  assume(change: Partial<Beliefs>): void {
    this.#past.push({ ...this.beliefs, ...change })
  }

  async keepKey(file: string): Promise<void> {
    this.keyFiles.set((await readOperatorKey(file)).publicKey, file)
  }

  /** Runs a command that must succeed, and returns what it prints. Compares nothing. */
  async must(line: string, on?: Machine): Promise<string> {
    const { exit, stdout, stderr } = await this.#type(line, on)
    demand(exit === 0, 'succeeds', stderr)
    return stdout.trim()
  }

  /** Runs a command with the mishaps of this step. Returns whether it took effect. */
  attempt(command: Command): Promise<boolean> {
    return this.run(command, this.step)
  }

  /** Demands what the exit code promises. Returns whether the command took effect. */
  async run(command: Command, mishaps: Mishaps = {}): Promise<boolean> {
    const { line, on = this.pick(this.nodes), change, mayRefuse = false, isRepair = false } = command
    if (mishaps.races === true && !isRepair) return this.#race(command, on)
    const broken = isRepair ? await observeNode(this, on) : undefined
    const output = await this.suffer(line, on, mishaps, () => this.#demandKnownElsewhere(command, on))
    const { exit, stderr } = output
    const isExcused = mayRefuse || exit === 'interrupted' || isHindered(mishaps)
    // A repeated command may find nothing left to do.
    demand(exit === 0 || isExcused || mishaps.isRepeated === true, 'succeeds', stderr)
    if (exit === 0) return this.expect(outcomesOf(command, output), on)
    if (!isExcused) return this.expect([change], on)
    await this.site.quietFor(command.delayMs ?? 8_000)
    // The exit code is that of the repetition, and says nothing about the first run.
    const outcomes = outcomesOf(command, mishaps.isRepeated ? { ...output, exit: 3 } : output)
    if (broken === undefined) {
      const before = this.beliefs
      const isFirst = await this.expect(outcomes, on)
      if (command.firstHalf !== undefined) return differences(this.beliefs, before, []).length > 0
      return isFirst && outcomes.length > 1
    }
    // A worker has no objects of its own to compare.
    const untouched: Change = { ...broken, objects: unknown }
    const isUntouched = differences(await this.until(() => observeNode(this, on)), untouched, []).length === 0
    if (isUntouched && this.site.clusterCount !== 1) return this.run(command)
    return this.expect([change], on)
  }

  async #race(command: Command, on: Machine): Promise<boolean> {
    const before = this.beliefs
    const rival = await this.#rivalOf(this, command.line, on)
    const [own, other] = await Promise.all([this.#type(command.line, on), this.#type(rival.line, rival.on)])
    await this.site.quietFor(command.delayMs ?? 8_000)
    const outcomes = outcomesOf(command, own).flatMap((one) =>
      outcomesOf(rival, other).flatMap((two) => [combined(before, one, two), combined(before, two, one)]),
    )
    await this.expect(outcomes)
    for (const machine of this.site.running) if (this.beliefs.banned.includes(machine.id)) machine.powerOff()
    return own.exit === 0
  }

  /** A node that is still cut off has reported success, so the others must have the change without it. */
  async #demandKnownElsewhere({ change, isRepair }: Command, on: Machine): Promise<void> {
    const other = this.nodes.find((node) => node !== on && node.isServer)
    if (other === undefined || isRepair === true) return
    const wrong = differences(await observeNode(this, other), change, this.#past)
    demand(
      wrong.length === 0,
      'exit code',
      `it is 0, but ${other.name} does not have the new ${wrong.join()}`,
    )
  }

  /**
   * Runs a command with these mishaps, and returns its last output. Compares nothing.
   * @param onSuccessApart runs if the command succeeds while its node is cut off
   */
  async suffer(
    line: string,
    on: Machine,
    { cut, full, isRepeated, losesPower, isReadOnly, isCutOff }: Mishaps,
    onSuccessApart?: () => Promise<void>,
  ): Promise<Output> {
    const freed = full && this.#fillDisk(full, on)
    if (isReadOnly) readOnlyPaths.add(on.path('/var/lib/muster'))
    if (isCutOff) this.site.lan.isolate(on.index)
    const typed = this.#type(line, on, cut)
    if (isReadOnly || isCutOff) {
      this.site.tell(`${on.name} is ${isCutOff ? 'cut off' : 'read-only'}`)
      const early = await Promise.race([typed, sleep(outageMs)])
      if (isCutOff && early?.exit === 0) await onSuccessApart?.()
      readOnlyPaths.clear()
      this.site.lan.isolate(undefined)
      this.site.tell(`${on.name} is repaired`)
      await sleep(persistRetryMs)
    }
    let output = await typed
    await freed
    if (losesPower === true) {
      await this.site.cutPower()
      await this.site.quietFor(5_000)
    }
    if (isRepeated === true) output = await this.#type(line, on)
    return output
  }

  /** Waits until the site is at rest after one of these changes, and believes that. Returns whether it is the first. */
  async expect(changes: readonly Change[], via?: Machine): Promise<boolean> {
    const before = this.beliefs
    const outcomes = changes.map((change) => ({ ...before, ...change }))
    const stays = ({ id }: Machine): boolean =>
      outcomes.every(({ members }) => typeof members === 'symbol' || members.includes(id))
    const contact = via !== undefined && stays(via) ? via : this.site.running.find(stays)!
    const { found, outcome } = await this.until(() => this.#match(outcomes, contact))
    this.#past.push(found)
    if (this.#past.length > 1) {
      if (found.token !== before.token) this.revoked.add(before.token)
      if (outcome.authority === fresh) this.revoked.add(before.authority)
      checkRestraint(this, before)
    }
    await this.until(() => checkEntrances(this, contact))
    this.ledger.check(this.nodes)
    return outcome === outcomes[0]
  }

  /** Retries until nothing is thrown. In the end, throws the last error. */
  async until<T>(check: () => Promise<T> | T): Promise<T> {
    const end = performance.now() + patienceMs
    for (let pauseMs = 1_000; ; pauseMs += 500) {
      try {
        return await check()
      } catch (error) {
        if (performance.now() >= end)
          throw error instanceof Violation ? error : new Violation('responds', errorText(error))
      }
      await sleep(pauseMs)
    }
  }

  async #match(outcomes: readonly Change[], contact: Machine): Promise<{ found: Beliefs; outcome: Change }> {
    await this.site.quietFor(3_000)
    const found = await observeSite(this, contact)
    const { outcome, wrong } = outcomes
      .map((each) => ({ outcome: each, wrong: differences(found, each, this.#past) }))
      .toSorted((a, b) => a.wrong.length - b.wrong.length)[0]!
    const texts = wrong.map((name) => `${name} is [${String(found[name])}], not [${String(outcome[name])}]`)
    demand(wrong.length === 0, wrong[0]!, texts.join('; '))
    const nodes = this.site.running.filter(({ id }) => found.members.includes(id))
    await checkRollout(nodes, found)
    checkLastBackup(this, nodes, found)
    return { found, outcome }
  }

  async #type(line: string, on: Machine | undefined, cut?: Cut): Promise<Output> {
    const output = await runCommand(this.site, on, line, cut)
    const isExplained = output.exit !== 3 || output.stderr.includes('`muster ')
    demand(isExplained, 'exit code', 'it is 3, but no command says how to go on')
    for (const secret of secretsIn(output.stdout)) this.secrets.add(secret)
    return output
  }

  async #fillDisk(full: NonNullable<Mishaps['full']>, on: Machine): Promise<void> {
    const { running } = this.site
    const workers = running.filter(({ isServer }) => !isServer)
    const machines = { 'every node': running, 'one node': [this.pick(running)], workers, state: [on] }[full]
    for (const machine of machines)
      fullPaths.add(machine.path(full === 'state' ? '/var/lib/muster' : '/var/lib/rancher'))
    this.site.tell(`no space is left in ${[...fullPaths].join(', ')}`)
    await sleep(full === 'state' ? 12_000 : fullDiskMs)
    fullPaths.clear()
    this.site.tell('there is space again')
  }
}
