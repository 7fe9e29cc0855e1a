import { randomBytes } from 'node:crypto'
import { dirname } from 'node:path'
import type {
  SignedVolumeCommand,
  VolumeCommand,
  VolumeIntent,
  VolumeProposal,
} from '../../../../api/volume-resources.ts'
import { wrapFileKey } from '../../../../components/volumes.ts'
import { isOperatorRequest } from '../../../../core/model/crypto.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import { parseJson } from '../../../../core/model/json.ts'
import { directoryOf } from '../../../../core/model/volumes.ts'
import { hasCode } from '../../../../errors/index.ts'
import { sha256 } from '../../../../system/sha256.ts'
import { awaitTurn } from '../../../operations/turn.ts'
import { type Controller, type NextPass, Wakeup } from '../../../runtime/controller.ts'
import { failure, faultOf, type Work } from '../work.ts'
import { laterOffsite } from './candidates.ts'
import { pathAt } from './directories.ts'
import { Driver, stuckMs } from './driver.ts'
import { describe, Journal, nodesOf, type Operation } from './journal.ts'
import { commandSchema, type Messages } from './messages.ts'
import { withdraw, withdrawalIn } from './outdated.ts'
import type { Parts } from './parts.ts'
import { type Plan, plan, type PlanRequest } from './planner.ts'
import { settlingOf } from './settle.ts'
import { type FoundDirectory, patientAttempts, type Surveyor } from './survey.ts'

/** Longer than Kubernetes needs to notice a dead node. */
const readyMs = 180_000
const retryMs = 2_000
const followMs = 500
const offsiteRetryMs = 3_600_000
const earlierKept = 8

/** A server's part: it plans moves and restores, starts those that an operator has signed, and sees them through. */
export class Operations implements Controller {
  readonly name = 'volume-operations'
  readonly everyMs = 15_000
  readonly hangsAfterMs: number = 24 * 3_600_000
  readonly wakeup: Wakeup = new Wakeup()
  readonly #parts: Parts
  readonly #surveyor: Surveyor
  readonly #journal: Journal
  readonly #driver: Driver
  #offsite = { history: '', retryAt: 0 }
  #progress = { mark: '', at: 0 }

  constructor(parts: Parts, surveyor: Surveyor) {
    this.#parts = parts
    this.#surveyor = surveyor
    this.#journal = new Journal(parts.objects)
    this.#driver = new Driver(parts, this.#journal)
  }

  async reconcile(): Promise<NextPass> {
    const { own } = this.#parts.peers
    if (!own?.isServer || own.isWitness) return undefined
    try {
      if (await this.#driver.drive()) return { afterMs: retryMs }
      await this.recordWriters()
      await this.#withdrawOvertaken()
      return await this.#settle()
    } catch (error) {
      if (hasCode(error, 'ERR_NOT_READY')) return { afterMs: retryMs }
      throw error
    }
  }

  async propose(intent: VolumeIntent, work: Work): Promise<VolumeProposal> {
    const last = await (intent.action === 'recover' ? this.#idle(work) : this.#read(work))
    if (last && last.phase !== 'done') {
      if (!isRepeated(intent, last)) throw busy(last)
      return { digest: '', to: last.to.name, toId: last.to.id, changes: [], running: last.id }
    }
    const found = await this.#plan({ intent, id: newId() }, work)
    return {
      digest: this.#digest(found, last),
      to: found?.to.name ?? '',
      toId: found?.to.id ?? '',
      changes: found?.changes ?? [],
    }
  }

  async command({ text, signer, signature }: SignedVolumeCommand, work: Work): Promise<void> {
    const { peers, crypto, audit } = this.#parts
    const proof = { signer, signature: Buffer.from(signature, 'hex') }
    if (
      !isOperatorRequest({ operators: peers.operators, crypto }, 'muster/volume-command/1', { text }, proof)
    )
      throw failure('the request is not signed by an operator key', 'See `muster access`.')
    const command = withdrawalIn(text) ?? commandSchema.parse(parseJson(text))
    audit({ kind: 'volume', wish: wishOf(command), signer, signature })
    if (command.kind === 'withdraw') return withdraw(this.#parts, command, work)
    if (command.kind === 'start') return this.#start(command, signer, work)
    if (command.kind === 'discard') return this.#discard(command, work)
    await this.#journal.update((current) => {
      if (current?.id !== command.id || current.phase === 'commit' || current.phase === 'done')
        throw failure('it is too late to cancel')
      return { ...current, phase: 'undo', fault: { detail: 'an operator has cancelled it' } }
    })
    await this.#idle(work)
  }

  /** Waits for the end of an operation, and throws its failure. */
  async follow(id: string, work: Work): Promise<void> {
    const last = await this.#idle(work, id)
    const outcome = [last, ...(last?.earlier ?? [])].find((one) => one?.id === id)
    if (outcome === undefined) throw failure('the cluster has no record of this operation')
    if (outcome.fault) throw failure(outcome.fault.detail, outcome.fault.remedy)
  }

  /** A node needs no key to give away its own volumes, as it needs none to leave. */
  async evacuate({ claim, drainMs }: Messages['evacuate'][0], from: NodeId, work: Work): Promise<void> {
    const { inventory, peers, objects } = this.#parts
    if (claim === undefined) {
      const current = await this.#read(work)
      if (current?.to.id === from) await this.#idle(work, current.id)
      return
    }
    const last = await this.#idle(work)
    const own = (await inventory.current())?.flatMap((one) =>
      one.shape && !one.isEphemeral && one.node === peers.nameOf(from) ? one.claim : [],
    )
    if (own?.includes(claim) === false) return
    // A workload that is not running, such as a CronJob, may need several of them on one node.
    const used = (await this.#patiently(work, () => objects.pods([claim]))).flatMap((pod) => pod.claims)
    const claims = [claim]
    for (const other of used.includes(claim) ? [] : (own ?? []))
      if (
        other !== claim &&
        dirname(other) === dirname(claim) &&
        !used.includes(other) &&
        (await this.#patiently(work, () => objects.volumeOf(other)))
      )
        claims.push(other)
    const request = { intent: { action: 'move', claims }, id: newId(), isLeaving: true, drainMs } as const
    const found = await this.#planInTurn(request, work)
    if (!found?.items.every((item) => item.source === 'live' && item.from?.id === from))
      throw failure(`the data of ${claim} is not on that node`)
    try {
      await this.#begin({ ...request, passwords: {} }, found, last, work)
    } catch (error) {
      // Another node may be leaving too.
      if ((await this.#read(work))?.id === last?.id) throw error
      return this.evacuate({ claim, drainMs }, from, work)
    }
    await this.follow(request.id, work)
  }

  async #start(
    command: Extract<VolumeCommand, { kind: 'start' }>,
    signer: string,
    work: Work,
  ): Promise<void> {
    const last = await this.#read(work)
    if (last?.id === command.id) return
    if (last && last.phase !== 'done') throw busy(last)
    const found = await this.#planInTurn(command, work)
    if (found === undefined || this.#digest(found, last) !== command.digest)
      throw failure(
        'the volumes or their backups have changed since the request was signed',
        'Run the command again.',
      )
    await this.#begin({ ...command, signer }, found, last, work)
  }

  async #begin(
    request: PlanRequest & Pick<Operation, 'passwords' | 'drainMs' | 'signer'>,
    { to, items }: Plan,
    last: Operation | undefined,
    work: Work,
  ): Promise<void> {
    const {
      id,
      passwords,
      intent: { credentials, ...intent },
    } = request
    const operation: Operation = {
      format: 1,
      signer: request.signer,
      id,
      history: this.#parts.peers.history,
      intent,
      phase: 'copy',
      to: { id: to.id, name: to.name },
      items,
      drainMs: request.drainMs,
      passwords,
      credentials: credentials ? await wrapFileKey(Buffer.from(JSON.stringify(credentials)), to.id) : '',
      driver: this.#parts.self,
      beat: 0,
      message: '',
      earlier: last ? [{ id: last.id, fault: last.fault }, ...last.earlier].slice(0, earlierKept) : [],
    }
    await this.#patiently(work, () =>
      this.#journal.update((current) => {
        if (current?.id === id) return current
        if (current && current.id !== last?.id) throw busy(current)
        return operation
      }),
    )
    this.wakeup.wake()
  }

  async #discard({ node, path }: Extract<VolumeCommand, { kind: 'discard' }>, work: Work): Promise<void> {
    const { directories } = await this.#surveyor.take(patientAttempts)
    const found = directories.find(
      (one) => one.stage === 'aside' && one.peer.name === node && pathAt('aside', one.path) === path,
    )
    if (found === undefined) throw failure(`${node} does not report ${path} as set aside`)
    await this.#parts.peers.ask(found.peer.id, 'settle', { path: found.path, step: 'discard' }, work)
  }

  async recordWriters(): Promise<void> {
    const { inventory, objects } = this.#parts
    for (const { path, peer, stage, generation } of this.#surveyor.last?.directories ?? []) {
      const volume = inventory.known?.find((one) => one.path === path && one.node === peer.name)
      if (volume?.shape && stage === 'live' && !volume.writers?.[generation])
        await objects.recordWriter(volume, peer.id)
    }
  }

  /** Once after etcd was restored. Anyone who may upload can sign a catalog, so only a voter's word stops pods. */
  async #withdrawOvertaken(): Promise<void> {
    const { inventory, peers, time, signal, logger, targets } = this.#parts
    const { history } = peers
    if (!peers.wasRestored || !peers.own?.isReady || targets().length === 0) return
    if (history === this.#offsite.history && time.now() < this.#offsite.retryAt) return
    const before = await this.#journal.read()
    const volumes = await inventory.current()
    if (volumes === undefined || (before && before.phase !== 'done')) return
    let retryAt = Infinity
    for (const volume of volumes.filter(({ shape }) => shape)) {
      const { copies, fault } = await laterOffsite(this.#parts, volume, undefined, signal)
      if (fault !== '') retryAt = Math.min(retryAt, time.now() + offsiteRetryMs)
      if (!copies.some(({ catalog }) => peers.hasVoted(catalog.owner))) continue
      // Its node may return later.
      retryAt = 0
      const found = this.#surveyor.last?.directories.find(
        ({ path, peer, stage }) => path === volume.path && peer.name === volume.node && stage === 'live',
      )
      if (found === undefined || (await this.#journal.read())?.id !== before?.id) continue
      logger.warn(
        { reason: 'VolumeOutdated' },
        `stopped the pods of ${volume.claim}, which has later data off-site: run \`muster volume move ${volume.claim}\``,
      )
      await this.#apply(found, 'withdraw')
    }
    this.#offsite = { history, retryAt }
  }

  async #settle(): Promise<void> {
    const { inventory } = this.#parts
    const { last } = this.#surveyor
    if (!last?.directories.some((one) => settlingOf(one, inventory.known ?? [], last))) return
    const before = await this.#journal.read()
    const [volumes, survey] = [await inventory.current(), await this.#surveyor.take()]
    if (volumes === undefined || (before && before.phase !== 'done')) return
    for (const found of survey.directories) {
      const step = settlingOf(found, volumes, survey)
      if (!step || (await this.#journal.read())?.id !== before?.id) continue
      await this.#apply(found, step)
    }
  }

  async #apply(found: FoundDirectory, step: NonNullable<ReturnType<typeof settlingOf>>): Promise<void> {
    const { peers, signal } = this.#parts
    const request = { path: found.path, step: step === 'withdraw' ? 'set-aside' : step } as const
    // Before, because nothing is retried once it is set aside. Afterwards, for a pod that has started in between.
    if (step === 'withdraw') await this.#endPods(found)
    await peers
      .ask(found.peer.id, 'settle', request, { signal, report: () => undefined })
      .catch(() => undefined)
    if (step === 'withdraw') await this.#endPods(found)
  }

  async #endPods({ volume, peer, ...found }: FoundDirectory): Promise<void> {
    const { objects, inventory } = this.#parts
    const known = inventory.known?.find(({ name }) => name === volume)
    if (known?.isReleased) return
    const { claim } = known ?? found
    for (const pod of await objects.pods([claim]))
      if (pod.claims.includes(claim) && pod.node === peer.name && !pod.isEnding)
        await objects.deletePod(pod, false)
  }

  #digest(found: Plan | undefined, last: Operation | undefined): string {
    const items = found?.items.map(({ claim, from, source, path, earlier }) => [
      claim,
      from,
      typeof source === 'string' ? source : source.snapshot,
      source === 'disk' && (earlier ?? path),
    ])
    const signers = found?.changes.map(({ signer }) => signer?.id)
    return sha256(JSON.stringify([this.#parts.peers.history, last?.id, found?.to.id, items, signers]))
  }

  async #planInTurn(request: PlanRequest, work: Work): Promise<Plan | undefined> {
    const found = await this.#plan(request, work)
    if (found === undefined) return undefined
    // A node that leaves postpones its own reboot.
    const nodes = request.isLeaving ? [found.to.name] : nodesOf(found)
    return (await awaitTurn(this.#parts, { kind: 'volume', nodes }, work)) ? this.#plan(request, work) : found
  }

  #plan(request: PlanRequest, work: Work): Promise<Plan | undefined> {
    return this.#patiently(work, async () =>
      plan(this.#parts, await this.#surveyor.take(patientAttempts, work.report), request, work),
    )
  }

  #read(work: Work): Promise<Operation | undefined> {
    return this.#patiently(work, () => this.#journal.read())
  }

  /** Waits until no operation runs, or not this one. */
  async #idle(work: Work, id?: string): Promise<Operation | undefined> {
    for (;;) {
      const current = await this.#read(work)
      if (current === undefined || current.phase === 'done' || current.id !== (id ?? current.id))
        return current
      this.#requireProgress(current)
      if (current.message !== '' || current.beat === 0)
        work.report(current.message || `waiting for ${describe(current)}`)
      await this.#parts.time.sleep(followMs, work.signal)
    }
  }

  /** Copying takes as long as it takes. The last phase is short, unless Kubernetes keeps refusing it. */
  #requireProgress(operation: Operation): void {
    const { id, phase, beat, message } = operation
    const mark = `${id} ${phase === 'commit' || phase === 'undo' ? phase : beat}`
    const now = this.#parts.time.now()
    if (mark !== this.#progress.mark) this.#progress = { mark, at: now }
    if (now - this.#progress.at > stuckMs)
      throw failure(
        `${describe(operation)} is stuck${message && ` (${message})`}`,
        'The servers keep retrying. See `muster why`.',
      )
  }

  async #patiently<T>({ signal, report }: Work, task: () => Promise<T>): Promise<T> {
    const { time } = this.#parts
    for (const giveUpAt = time.now() + readyMs; ; await time.sleep(retryMs, signal)) {
      signal.throwIfAborted()
      try {
        return await task()
      } catch (error) {
        if (!hasCode(error, 'ERR_NOT_READY')) throw error
        if (time.now() > giveUpAt)
          throw failure(faultOf(error).detail, 'See `muster why`, and run the command again.')
        report(`waiting: ${faultOf(error).detail}`)
      }
    }
  }
}

/** `volume move` continues the work of `restore` and `recover`. */
function isRepeated(
  { action, claims, newClaim, at, to }: VolumeIntent,
  { intent, to: { name } }: Operation,
): boolean {
  return (
    action === (intent.action === 'recover' ? 'move' : intent.action) &&
    claims.toSorted().join() === intent.claims.toSorted().join() &&
    newClaim === intent.newClaim &&
    (at ?? intent.at) === intent.at &&
    (to ?? name) === name
  )
}

function wishOf(command: VolumeCommand): string {
  if (command.kind === 'withdraw') return `set aside the outdated data of ${directoryOf(command.path).claim}`
  if (command.kind === 'cancel') return 'cancel the move or restore of a volume'
  if (command.kind === 'discard')
    return `discard the data of ${directoryOf(command.path).claim} that ${command.node} has set aside`
  return `${command.intent.action} the volume ${command.intent.claims.join(', ')}`
}

function newId(): string {
  return randomBytes(16).toString('hex')
}

function busy(operation: Operation): Error {
  return failure(
    `${describe(operation)} is under way`,
    'Retry when it has ended. To stop it, repeat its command with --cancel.',
  )
}
