import { diskClassOf } from '../../../../core/model/shown-machine.ts'
import { randomBytes } from 'node:crypto'
import { z } from 'zod'
import { accessOf } from '../../../../core/model/access.ts'
import { historyOf } from '../../../../core/model/epoch.ts'
import { type NodeId, shortId } from '../../../../core/model/ids.ts'
import { parseJson } from '../../../../core/model/json.ts'
import { isWitness, membersById } from '../../../../core/model/member.ts'
import { timeout, within } from '../../../../system/time.ts'
import type { Uses } from '../../../runtime/feature.ts'
import { failure, faultOf, type Work } from '../work.ts'
import { faultSchema, type Kind, type Messages, schemas } from './messages.ts'

/** A stream lasts ten seconds at most, so a caller repeats its request until the job has ended. */
const pollMs = 2_000
const requestMs = 9_000
/** A job that no caller asks for is aborted. */
const abandonedMs = 30_000
const jobsPerPeerMax = 64

const request = z.object({ job: z.string().max(32), kind: z.string(), body: z.unknown() })
const response = z.object({
  waiting: z.string().max(1_000).optional(),
  fault: faultSchema.optional(),
  result: z.unknown().optional(),
})

export type Responders = {
  readonly [K in Kind]: (body: Messages[K][0], work: Work, from: NodeId) => Promise<Messages[K][1]>
}

/** A node of the plan that is not banned. */
export interface Peer {
  readonly id: NodeId
  readonly name: string
  readonly zone: string
  readonly isServer: boolean
  readonly isWitness: boolean
  readonly isLeaving: boolean
  readonly hasFailingDisk?: boolean
  /** True for this node, and never for one that is apart. */
  readonly isConnected: boolean
  /** It follows another cluster or epoch. The sides of a split site leave each other's volumes alone until `muster heal`. */
  readonly isApart?: boolean
  /** It is apart, but has a link, and is in an epoch that this one has ended. It is probably about to follow. */
  readonly isBehind?: boolean
  /** It is neither connected nor known to be off, as just after a boot. */
  readonly isAwaited?: boolean
  readonly isReady: boolean
}

interface Job {
  readonly from: NodeId
  readonly stop: AbortController
  readonly outcome: Promise<object>
  readonly state: { waiting: string; askedAt: number }
}

type PeersInit = Uses<'self' | 'glance' | 'connected' | 'time' | 'signal' | 'volumeExchange'> & {
  readonly responders: () => Responders
}

/** The other nodes, and requests to them that may take hours. A node that restarts runs its job again. */
export class Peers {
  readonly #init: PeersInit
  readonly #jobs = new Map<string, Job>()

  constructor(init: PeersInit) {
    this.#init = init
  }

  get all(): readonly Peer[] {
    const { chain, membership } = this.#init.glance()
    if (chain.newest === undefined) return []
    const { header, body } = chain.newest.plan
    const connected = new Set([this.#init.self, ...this.#init.connected()])
    return body.assignments
      .filter(({ nodeId }) => !accessOf(body).banned.includes(nodeId))
      .map(({ nodeId: id, name, role }) => {
        const { record, liveness } = membersById(membership).get(id) ?? {}
        const isLinked = connected.has(id) && liveness !== 'dead'
        // A node that has just booted may have a link before it has the other's record.
        const shown = record?.plan.clusterId || historyOf(header)
        const isApart = id !== this.#init.self && shown !== historyOf(header)
        return {
          id,
          name,
          zone: record?.facts.zone ?? '',
          isServer: role === 'control-plane',
          isWitness: record !== undefined && isWitness(record),
          hasFailingDisk: record !== undefined && diskClassOf(record) === 'failing',
          isLeaving: liveness === 'left',
          isConnected: isLinked && !isApart,
          isApart,
          isBehind: isLinked && isApart && chain.headers.some((one) => historyOf(one.header) === shown),
          isAwaited: !connected.has(id) && liveness !== 'dead' && liveness !== 'left',
          isReady: record?.phase === 'k3s-ready' || record?.phase === 'k3s-outdated',
        }
      })
  }

  get own(): Peer | undefined {
    return this.find(this.#init.self)
  }

  get operators(): readonly string[] {
    const plan = this.#init.glance().chain.newest?.plan
    return plan === undefined ? [] : accessOf(plan.body).operators
  }

  get banned(): readonly NodeId[] {
    const plan = this.#init.glance().chain.newest?.plan
    return plan === undefined ? [] : accessOf(plan.body).banned
  }

  get network(): string {
    return this.#init.glance().chain.newest?.plan.header.networkId ?? ''
  }

  /** It changes whenever etcd is restored. */
  get history(): string {
    const plan = this.#init.glance().chain.newest?.plan
    return plan === undefined ? '' : historyOf(plan.header)
  }

  /** etcd may then have forgotten a move. */
  get wasRestored(): boolean {
    return (this.#init.glance().chain.newest?.plan.header.epoch ?? 0) > 0
  }

  /** Whether a node is or was one of the voters of the active cluster. */
  hasVoted(id: NodeId): boolean {
    return this.#init
      .glance()
      .chain.headers.some(({ header }) => header.phase === 'active' && header.voters.includes(id))
  }

  find(idOrName: string): Peer | undefined {
    return this.all.find(({ id, name }) => id === idOrName || name === idOrName)
  }

  nameOf(id: NodeId): string {
    return this.find(id)?.name ?? shortId(id)
  }

  /** @param patienceMs how long the node may be silent, as while it reboots */
  async ask<K extends Kind>(
    node: NodeId,
    kind: K,
    body: Messages[K][0],
    work: Work,
    patienceMs = 0,
  ): Promise<Messages[K][1]> {
    const { self, time, volumeExchange, responders } = this.#init
    work.signal.throwIfAborted()
    if (node === self) return responders()[kind](body, work, self)
    const bytes = Buffer.from(JSON.stringify({ job: randomBytes(8).toString('hex'), kind, body }))
    const name = this.nameOf(node)
    for (let heardAt = time.now(); ;) {
      const askedAt = time.now()
      const answer = await volumeExchange.request(
        node,
        bytes,
        AbortSignal.any([work.signal, timeout(time, requestMs)]),
      )
      work.signal.throwIfAborted()
      if (typeof answer === 'string') {
        if (time.now() - heardAt >= patienceMs) throw failure(`${name} is not responding`)
        work.report(`waiting for ${name}, which is not responding`)
      } else {
        heardAt = time.now()
        const { waiting, fault, result } = response.parse(parseJson(Buffer.from(answer).toString()))
        if (fault)
          throw failure(
            /^on \S+: /.test(fault.detail) ? fault.detail : `on ${name}: ${fault.detail}`,
            fault.remedy,
          )
        if (waiting === undefined) return schemas[kind][1].parse(result)
        if (waiting !== '') work.report(waiting)
      }
      await time.sleep(Math.max(0, askedAt + pollMs / 2 - time.now()), work.signal)
    }
  }

  async respond(bytes: Uint8Array, from: NodeId): Promise<object> {
    const { time } = this.#init
    const { job: id, kind, body } = request.parse(parseJson(Buffer.from(bytes).toString()))
    if (!Object.hasOwn(schemas, kind)) throw failure('it does not know this request', 'Upgrade it first.')
    const key = `${from} ${id}`
    const job = this.#jobs.get(key) ?? this.#start(kind as Kind, body, from)
    this.#jobs.set(key, job)
    job.state.askedAt = time.now()
    const outcome = await within(time, pollMs, job.outcome)
    if (outcome !== undefined) this.#jobs.delete(key)
    return outcome ?? { waiting: job.state.waiting.slice(0, 1_000) }
  }

  abortAbandoned(): void {
    for (const [key, { state, stop }] of this.#jobs) {
      if (this.#init.time.now() - state.askedAt < abandonedMs) continue
      stop.abort(failure('the node that asked has given up'))
      this.#jobs.delete(key)
    }
  }

  #start<K extends Kind>(kind: K, body: unknown, from: NodeId): Job {
    if ([...this.#jobs.values()].filter((job) => job.from === from).length >= jobsPerPeerMax)
      throw failure('it has too many requests')
    const [stop, state] = [new AbortController(), { waiting: '', askedAt: 0 }]
    const work: Work = {
      signal: AbortSignal.any([this.#init.signal, stop.signal]),
      report: (message) => void (state.waiting = message),
    }
    const respond = this.#init.responders()[kind]
    const outcome = respond(schemas[kind][0].parse(body), work, from).then(
      (result) => ({ result }),
      // The next start of this agent runs it again.
      (error: unknown) => (this.#init.signal.aborted ? { waiting: '' } : { fault: faultOf(error) }),
    )
    return { from, stop, state, outcome }
  }
}
