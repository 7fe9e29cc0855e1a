import type { NodeId } from '../../../../core/model/ids.ts'
import { nowhere } from '../../../../core/model/volumes.ts'
import { hasCode } from '../../../../errors/index.ts'
import { Takeover } from '../../../operations/takeover.ts'
import { awaitTurn } from '../../../operations/turn.ts'
import { failure, type Fault, faultOf, watched, type Work } from '../work.ts'
import { type Catalog, requireCatalog } from './catalog.ts'
import { describe, type Item, type Journal, type Operation } from './journal.ts'
import type { Kind, Messages, Taken } from './messages.ts'
import type { Parts } from './parts.ts'
import { lacksRoom } from './store.ts'

const beatMs = 3_000
const takeOverMs = 30_000
/** Enough for a reboot. */
const patienceMs = 120_000
const podsEndMs = 900_000
const podsPollMs = 500
const schedulerMs = 1_000
/** How long a phase may keep failing. */
export const stuckMs = 600_000

const overtaken = new Error('another server or a cancellation has changed the operation')

/** Runs the journal's operation on a server. A phase can be repeated from its start, by any server. */
export class Driver {
  readonly #parts: Parts
  readonly #journal: Journal
  readonly #takeover: Takeover
  #failing = { mark: '', at: 0 }
  /** The operation whose source has no room for a repository. A server that takes over finds that out again. */
  #direct = ''

  constructor(parts: Parts, journal: Journal) {
    this.#parts = parts
    this.#journal = journal
    this.#takeover = new Takeover(parts.time, takeOverMs)
  }

  /** Returns whether an operation is unfinished. Throws ERR_NOT_READY while the Kubernetes API is down. */
  async drive(): Promise<boolean> {
    const { self } = this.#parts
    let operation = await this.#journal.read()
    if (operation === undefined || operation.phase === 'done') return false
    try {
      if (operation.driver !== self) {
        if (!this.#takeover.isDue(`${operation.id} ${operation.beat}`)) return true
        operation = await this.#record(operation, { driver: self })
      }
      while (operation.phase !== 'done')
        operation = await this.#record(operation, await this.#attempt(operation))
    } catch (error) {
      if (error === overtaken) return true
      throw error
    }
    const { logger } = this.#parts
    if (operation.fault)
      logger.warn({ reason: 'VolumeMoveFailed' }, `gave up ${describe(operation)}: ${operation.fault.detail}`)
    else logger.info({ reason: 'VolumeMoved' }, `finished ${describe(operation)}`)
    return false
  }

  #record({ id, phase, driver }: Operation, change: Partial<Operation>): Promise<Operation> {
    return this.#journal.update((current) => {
      if (current?.id !== id || current.phase !== phase || current.driver !== driver) throw overtaken
      return {
        ...current,
        ...change,
        beat: current.beat + 1,
        ...(change.phase === 'done' && { passwords: {}, credentials: '' }),
      }
    })
  }

  /** Runs one phase, and returns the next. */
  async #attempt(operation: Operation): Promise<Partial<Operation>> {
    const { time, signal: stopped, peers } = this.#parts
    const { phase } = operation
    const canUndo = phase === 'copy' || phase === 'stop'
    let message = ''
    let recordedAt = time.now()
    const beat = async (): Promise<void> => {
      try {
        await this.#record(operation, { message })
        recordedAt = time.now()
      } catch (error) {
        // It stops well before another server may take over.
        if (error === overtaken || time.now() - recordedAt > takeOverMs / 2) throw error
      }
    }
    try {
      if (canUndo && operation.history !== peers.history)
        throw failure('the cluster was restored meanwhile', 'Retry.')
      return await watched({ time, everyMs: beatMs, signal: stopped }, beat, async (signal) => {
        const work: Work = { signal, report: (text) => void (message = text) }
        if (!canUndo)
          return {
            phase: 'done',
            fault: await (phase === 'commit' ? this.#commit(operation, work) : this.#undo(operation, work)),
          }
        const items = phase === 'copy' ? await this.#withSettings(operation, work) : operation.items
        await (phase === 'copy' ? this.#copy(operation, work) : this.#stop(operation, work))
        await this.#checkClaims(operation)
        return { phase: phase === 'copy' ? 'stop' : 'commit', items, message: '' }
      })
    } catch (error) {
      if (error === overtaken || stopped.aborted) throw error
      const mark = `${operation.id} ${phase}`
      if (mark !== this.#failing.mark) this.#failing = { mark, at: time.now() }
      if (hasCode(error, 'ERR_NOT_READY') && time.now() - this.#failing.at < stuckMs) throw error
      if (canUndo) return { phase: 'undo', fault: faultOf(error) }
      await this.#record(operation, { message: `retrying: ${faultOf(error).detail}` })
      throw error
    }
  }

  /** A claim that is created again also gets the annotations that only the target can decrypt. */
  async #withSettings(operation: Operation, work: Work): Promise<readonly Item[]> {
    const items: Item[] = []
    for (const item of operation.items) {
      const { marks, source } = item
      const catalog =
        marks && typeof source === 'object' && requireCatalog(source.catalog, this.#parts.crypto)
      if (!catalog || catalog.settings === undefined) items.push(item)
      else {
        const request = {
          settings: catalog.settings,
          password: await this.#passwordOf(operation, catalog, work),
        }
        const settings = await this.#ask(operation.to.id, 'settings', request, work)
        items.push({ ...item, marks: { ...marks, annotations: { ...marks.annotations, ...settings } } })
      }
    }
    return items
  }

  /** The pods run on. */
  async #copy(operation: Operation, work: Work): Promise<void> {
    for (const item of operation.items) {
      const { source, from } = item
      if (source === 'live') {
        const draft = await this.#unlessFull(operation, work, () =>
          this.#ask(from!.id!, 'draft', { path: from!.path }, work),
        )
        if (draft !== 'full') await this.#stage(operation, item, draft, false, work)
      } else if (source !== 'disk') await this.#stage(operation, item, source, true, work)
    }
    await awaitTurn(this.#parts, { kind: 'switch' }, work)
    await this.#awaitBudgets(operation, work)
  }

  /** Like a drain, it goes on when the time is over. */
  async #awaitBudgets({ items, drainMs = 0 }: Operation, work: Work): Promise<void> {
    const { objects, time } = this.#parts
    const claims = items.map(({ claim }) => claim)
    for (
      const giveUpAt = time.now() + drainMs;
      time.now() < giveUpAt;
      await time.sleep(beatMs, work.signal)
    ) {
      work.signal.throwIfAborted()
      const kept: string[] = []
      for (const pod of await objects.pods(claims))
        if (pod.claims.some((claim) => claims.includes(claim)) && !(await objects.mayEvict(pod)))
          kept.push(pod.name)
      if (kept.length === 0) return
      work.report(`waiting for the disruption budget of ${kept.join(', ')}`)
    }
  }

  /** Ends the pods, and copies what they have written since. */
  async #stop(operation: Operation, work: Work): Promise<void> {
    const { objects, time, inventory, peers } = this.#parts
    const items = operation.items.filter(({ from }) => from)
    for (const { from, source, earlier } of items)
      if (!from!.id && (source !== 'disk' || earlier) && peers.find(from!.node)?.isConnected)
        throw failure(
          `${from!.node} is back, and may have later data`,
          'If the volume should still move, run the command again.',
        )
    for (const { template, from } of items) {
      work.signal.throwIfAborted()
      await objects.point(template, { node: nowhere, path: from!.path }, true)
    }
    await inventory.current()
    await this.#deletePods(items, () => true)
    const giveUpAt = time.now() + podsEndMs
    for (const group of Map.groupBy(
      items.filter(({ from }) => from!.id),
      ({ from, source }) => `${from!.id} ${source === 'live'}`,
    ).values()) {
      const { from, source, claim } = group[0]!
      const paths = group.map((item) => item.from!.path)
      const release = async (isSaved: boolean): Promise<readonly Taken[]> => {
        for (;;) {
          const taken = await this.#ask(from!.id!, 'release', { paths, isSaved }, work)
          if (taken) return taken
          if (time.now() > giveUpAt)
            throw failure(`a pod on ${from!.node} keeps using ${claim}`, 'End it, and retry.')
          work.report(`waiting for the pods of ${claim} to end`)
          await time.sleep(podsPollMs, work.signal)
          await this.#deletePods(items, () => true)
        }
      }
      if (source !== 'live') {
        await release(false)
        continue
      }
      const taken = await this.#unlessFull(operation, work, () => release(true))
      if (taken === 'full') await release(false)
      for (const [at, item] of group.entries())
        await (taken === 'full'
          ? this.#stream(operation, item, true, work)
          : this.#stage(operation, item, taken[at]!, true, work))
    }
  }

  /** `full`: the source has no room for the snapshots, but the volumes can be streamed, which no node before 0.5.0 does. */
  async #unlessFull<T>(operation: Operation, work: Work, take: () => Promise<T>): Promise<T | 'full'> {
    if (this.#direct === operation.id) return 'full'
    try {
      return await take()
    } catch (error) {
      const fault = faultOf(error)
      if (!lacksRoom(fault)) throw error
      for (const item of operation.items.filter(({ source }) => source === 'live'))
        await this.#stream(operation, item, false, work).catch((cause: unknown) => {
          throw failure(
            `${fault.detail}, and a direct copy is not possible (${faultOf(cause).detail})`,
            fault.remedy,
          )
        })
      this.#direct = operation.id
      return 'full'
    }
  }

  async #stream({ to }: Operation, item: Item, isFinal: boolean, work: Work): Promise<void> {
    const from = { id: item.from!.id!, path: item.from!.path }
    const bytes = await this.#ask(from.id, 'send', { path: from.path, reader: to.id }, work)
    await this.#ask(to.id, 'receive', { path: item.path, from, bytes, isFinal }, work)
  }

  /** If the target has died, the volumes name it all the same: it may have placed them. */
  async #commit({ items, to }: Operation, work: Work): Promise<Fault | undefined> {
    const { objects, inventory } = this.#parts
    let fault: Fault | undefined
    const note = (error: unknown): void => {
      work.signal.throwIfAborted()
      if (hasCode(error, 'ERR_NOT_READY')) throw error
      fault ??= faultOf(error)
    }
    for (const { path, earlier } of items)
      if (!fault) await this.#ask(to.id, 'settle', { path, earlier, step: 'place' }, work).catch(note)
    for (const { template, marks, path, from } of items) {
      work.signal.throwIfAborted()
      await objects.point(template, { node: to.name, path, writer: to.id }, false)
      if (!from) await objects.createClaim(template, marks).catch(note)
    }
    // The scheduler may have placed one by an outdated copy of the volume.
    await this.#deletePods(items, (node) => node !== to.name)
    await inventory.current()
    for (const { from, path, source } of items)
      if (!fault && from?.id && (from.path !== path || from.id !== to.id))
        await this.#tidy(from.id, { path: from.path, step: 'set-aside', isMoved: source === 'live' }, work)
    await this.#wakeScheduler(items, work)
    return fault
  }

  /** If the scheduler has retried a pod before its cache had the new volume, only another change of that ends the wait. */
  async #wakeScheduler(items: readonly Item[], work: Work): Promise<void> {
    const { objects, time } = this.#parts
    if ((await objects.pods(items.map(({ claim }) => claim))).every(({ node }) => node !== '')) return
    await time.sleep(schedulerMs, work.signal)
    for (const { template, path } of items) await objects.touch(template.metadata.name, path)
  }

  async #undo({ items, to, fault, history }: Operation, work: Work): Promise<Fault | undefined> {
    const { objects, inventory, peers } = this.#parts
    for (const { template, from, path, claim } of items) {
      // In a restored etcd, this may be an operation that went on to succeed.
      if (history === peers.history && from?.id)
        await this.#tidy(from.id, { path: from.path, step: 'place' }, work)
      work.signal.throwIfAborted()
      const { name } = template.metadata
      if (from && ((await objects.template(name)) || (await objects.volumeOf(claim)) === name))
        await objects.point(template, from, false)
      await this.#tidy(to.id, { path, step: 'unstage' }, work)
    }
    await inventory.current()
    return fault
  }

  async #stage(
    operation: Operation,
    { path }: Item,
    taken: Taken,
    isFinal: boolean,
    work: Work,
  ): Promise<void> {
    const { to, credentials } = operation
    const password = await this.#passwordOf(
      operation,
      requireCatalog(taken.catalog, this.#parts.crypto),
      work,
    )
    await this.#ask(to.id, 'stage', { ...taken, path, password, credentials, isFinal }, work)
  }

  /** Sealed to the target. */
  async #passwordOf({ to, passwords }: Operation, { id, owner }: Catalog, work: Work): Promise<string> {
    return passwords[id] ?? this.#ask(owner, 'share', { id, reader: to.id }, work)
  }

  async #checkClaims({ items }: Operation): Promise<void> {
    for (const { claim, template, from } of items)
      if ((await this.#parts.objects.volumeOf(claim)) !== (from && template.metadata.name))
        throw failure(`the claim ${claim} was ${from ? 'deleted' : 'created'} meanwhile`)
  }

  async #deletePods(items: readonly Item[], isOn: (node: string) => boolean): Promise<void> {
    const { objects } = this.#parts
    for (const pod of await objects.pods(items.map(({ claim }) => claim))) {
      const from = items.find(({ claim }) => pod.claims.includes(claim))?.from
      if (from && pod.node !== '' && isOn(pod.node) && (!pod.isEnding || !from.id))
        await objects.deletePod(pod, !from.id)
    }
  }

  /** Whatever a node misses here, it does later (settle.ts). */
  async #tidy(node: NodeId, request: Messages['settle'][0], work: Work): Promise<void> {
    await this.#parts.peers.ask(node, 'settle', request, work).catch(() => undefined)
  }

  #ask<K extends Kind>(node: NodeId, kind: K, body: Messages[K][0], work: Work): Promise<Messages[K][1]> {
    return this.#parts.peers.ask(node, kind, body, work, patienceMs)
  }
}
