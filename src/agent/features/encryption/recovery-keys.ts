import type { OwnRecoveryKey } from '../../../components/own-disk.ts'
import { accessOf } from '../../../core/model/access.ts'
import { decodeStrict, encodeCanonical, list, struct, text } from '../../../core/model/codec.ts'
import type { Crypto } from '../../../core/model/crypto.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import type { ClusterPlan } from '../../../core/model/plan.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import type { RecoveryRecord } from '../../../core/model/recovery-record.ts'
import { recoveryRecordsCodec } from '../../../core/model/recovery-record.ts'
import type { SiteExchange } from '../../../core/model/site-ports.ts'
import { timeout } from '../../../system/time.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { RecordStore } from './record-store.ts'
import { isGenuine, signRecord } from './record-store.ts'

// `/muster/recovery-keys/1`, as CBOR (docs/internals/protocol.md). A request hands over records, and may ask for one. The response says
// which of the records are now on the peer's disk. A site without encrypted disks sends nothing.

const nodeId = text(64)
/** With eight operator keys, so many fit into one request. */
const batchMax = 24
const requestCodec = struct({ records: recoveryRecordsCodec, wanted: list(nodeId, 1) })
const responseCodec = struct({ stored: list(nodeId, batchMax), records: recoveryRecordsCodec })

/** Besides the servers and the voters, for a site that has only one of these. */
const spareHolders = 3
/** A holder may have lost its file without losing its connection. */
const resendMs = 3_600_000
/** After a peer has not taken everything. Its plan may be older, or its muster. */
const retryMs = 30_000
const timeoutMs = 8_000

export interface RecoveryKeysInit extends Uses<'now' | 'time' | 'connected' | 'self'> {
  readonly store: RecordStore
  readonly port: SiteExchange
  readonly crypto: Pick<Crypto, 'sign' | 'verify'>
  /** Undefined if this node's disk is not encrypted. */
  readonly own: OwnRecoveryKey | undefined
  readonly plan: () => ClusterPlan | undefined
}

/** What a connected peer is known to hold: a serial for each node. */
interface Holder {
  readonly serials: Map<NodeId, number>
  readonly since: number
  retryAt: number
}

/** Keeps this node's recovery key sealed to the current operator keys, and copies of all records on several nodes. */
export class RecoveryKeys {
  readonly #init: RecoveryKeysInit
  readonly #holders = new Map<NodeId, Holder>()
  /** The serial of the own record that each peer has last confirmed. It stays when the peer goes offline. */
  readonly #confirmed = new Map<NodeId, number>()
  #shown = ''

  constructor(init: RecoveryKeysInit) {
    this.#init = init
    init.port.serve((request) => this.#respond(request))
  }

  /** How many other nodes of the plan have confirmed this node's current record. */
  get copies(): number {
    const { store, self, plan } = this.#init
    const serial = store.get(self)?.serial
    const nodes = plan()?.body.assignments ?? []
    return serial === undefined ? 0 : nodes.filter((one) => this.#confirmed.get(one.nodeId) === serial).length
  }

  /** Does what is due. Call it every few seconds, one call at a time. Throws if this node's own key cannot be stored. */
  async tick(): Promise<void> {
    const plan = this.#init.plan()
    if (plan === undefined) return
    try {
      await this.#renew(plan)
    } finally {
      if (this.#init.store.all.length > 0) await this.#spread(plan)
    }
  }

  /** The newest record of a node that this node or a connected one has. */
  async find(node: NodeId): Promise<RecoveryRecord | undefined> {
    const { store, connected, crypto } = this.#init
    const responses = await Promise.all(connected().map((peer) => this.#ask(peer, [], [node])))
    const others = responses.flatMap((response) => response?.records.slice(0, 1) ?? [])
    return [
      store.get(node) ?? [],
      others.filter((record) => record.nodeId === node && isGenuine(record, crypto)),
    ]
      .flat()
      .toSorted((a, b) => b.serial - a.serial)[0]
  }

  async #renew({ body }: ClusterPlan): Promise<void> {
    const { self, own, store, crypto } = this.#init
    const { operators } = accessOf(body)
    const name = assignmentOf(body, self)?.name
    if (own === undefined || name === undefined || operators.length === 0) return
    const before = store.get(self)
    if (before?.codes.map(({ operator }) => operator).join() !== operators.join()) {
      // The clock, because this node may have lost an earlier record that others still hold.
      const serial = Math.max((before?.serial ?? 0) + 1, Math.floor(this.#init.time.wallMs() / 1_000))
      const record = signRecord({ nodeId: self, serial, codes: await own.seal(operators) }, crypto)
      await store.add([record], nodesOf(body))
    }
    const { serial, codes } = store.get(self)!
    if (this.#shown === `${name} ${serial}`) return
    await own.show(name, codes)
    this.#shown = `${name} ${serial}`
  }

  async #spread({ header, body }: ClusterPlan): Promise<void> {
    const { connected, now } = this.#init
    const online = new Set(connected())
    for (const [peer, { since }] of this.#holders)
      if (!online.has(peer) || now() - since >= resendMs) this.#holders.delete(peer)
    const peers = body.assignments.filter((one) => online.has(one.nodeId))
    const central = peers.filter((one) => one.role === 'control-plane' || header.voters.includes(one.nodeId))
    const spare = peers.filter((one) => !central.includes(one)).slice(0, spareHolders)
    const known = nodesOf(body)
    await Promise.all([...central, ...spare].map((one) => this.#offer(one.nodeId, known)))
  }

  async #offer(peer: NodeId, known: ReadonlySet<NodeId>): Promise<void> {
    const { store, self, now } = this.#init
    const holder = this.#holders.get(peer) ?? { serials: new Map(), since: now(), retryAt: now() }
    this.#holders.set(peer, holder)
    const records = store.all
      .filter((one) => known.has(one.nodeId) && holder.serials.get(one.nodeId) !== one.serial)
      .slice(0, batchMax)
    if (records.length === 0 || now() < holder.retryAt) return
    const stored = (await this.#ask(peer, records, []))?.stored ?? []
    for (const record of records) {
      if (!stored.includes(record.nodeId)) holder.retryAt = now() + retryMs
      else {
        holder.serials.set(record.nodeId, record.serial)
        if (record.nodeId === self) this.#confirmed.set(peer, record.serial)
      }
    }
  }

  async #ask(
    peer: NodeId,
    records: readonly RecoveryRecord[],
    wanted: readonly NodeId[],
  ): Promise<ReturnType<typeof responseCodec.read> | undefined> {
    const request = encodeCanonical({ records, wanted })
    const response = await this.#init.port.request(peer, request, timeout(this.#init.time, timeoutMs))
    try {
      return typeof response === 'string' ? undefined : decodeStrict(responseCodec, response)
    } catch {
      return undefined
    }
  }

  async #respond(request: Uint8Array): Promise<Uint8Array | undefined> {
    const { store, crypto, plan } = this.#init
    const { records, wanted } = decodeStrict(requestCodec, request)
    const body = plan()?.body
    if (body === undefined || records.length > batchMax) return undefined
    const known = nodesOf(body)
    const news = records.filter((one) => known.has(one.nodeId) && store.isNews(one) && isGenuine(one, crypto))
    await store.add(news, known)
    const stored = records.flatMap((one) => (store.isNews(one) ? [] : one.nodeId))
    return encodeCanonical({ stored, records: wanted.flatMap((node) => store.get(node) ?? []) })
  }
}

function nodesOf({ assignments, retired }: ClusterPlan['body']): ReadonlySet<NodeId> {
  return new Set([...assignments, ...retired].map((one) => one.nodeId))
}
