import { voteClaim } from '../../src/core/consensus/electorate.ts'
import type { Chain } from '../../src/core/consensus/chain.ts'
import { accessOf } from '../../src/core/model/access.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { levelMin, levelOf } from '../../src/core/model/level.ts'
import { headersPerMessageMax } from '../../src/core/model/limits.ts'
import type { MemberRecord, SignedRecord } from '../../src/core/model/member.ts'
import type { Message } from '../../src/core/model/message.ts'
import type { CertifiedPlan, ClusterPlan, PlanBody } from '../../src/core/model/plan.ts'
import { bodyHash, planHash } from '../../src/core/model/plan-hash.ts'
import { childPlan } from '../../src/core/planner/draft.ts'
import { advanced } from '../../src/core/model/channel.ts'
import { baselineHash, baselineOf } from '../../src/core/planner/provenance.ts'
import { rolloutOf } from '../../src/core/model/rollout.ts'
import type { Random } from '../../src/core/model/random.ts'
import type { Identity } from './identity.ts'
import type { Fault } from '../plan/plan.ts'
import { signedBy } from './wishes.ts'

/** How a member lies. */
export type Lie = Extract<Fault, { kind: 'lie' }>['how']

/** What a member that lies takes from its machine, and from others that lie with it. */
export interface Spoils {
  readonly self: Identity
  readonly random: Random
  readonly chain: () => Chain | undefined
  /** The pass that the voucher in the machine's file makes for any node. */
  readonly passFor: (nodeId: NodeId) => MemberRecord['specKeys']
  /** Identities that nobody else has. */
  readonly invent: (number: number) => Identity
  /** The operator key with which the site was founded. */
  readonly oldKey: Identity
  /** All machines that conspire now. */
  readonly accomplices: () => readonly Identity[]
}

/** How many machines it invents. */
const inventedMax = 6
/** The share of its pings with which it tries something. */
const triesShare = 0.2
/** A secret that the operator never gave out. */
const falseSecret = 'ee'.repeat(32)

/** A member that lies about who belongs to the cluster, with what it finds on its own disk. */
export class Insider {
  readonly #spoils: Spoils
  #invented: readonly SignedRecord[] = []
  #certified: { readonly under: ClusterPlan; readonly chains: readonly Message[] } | undefined

  constructor(spoils: Spoils) {
    this.#spoils = spoils
  }

  /** What it says besides this message. */
  words(how: Lie, message: Message): readonly Message[] {
    if (message.kind === 'hello' && this.#invented.length === 0) this.#invent(message.record.record)
    if (how === 'false-plan') return this.#claimed(message)
    if (message.kind !== 'ping' || this.#spoils.random.unit() >= triesShare) return []
    switch (how) {
      case 'overdraw':
        return this.#invented.length === 0 ? [] : [{ kind: 'gossip', records: this.#invented, claims: [] }]
      case 'false-secret':
        return [{ kind: 'secret', secret: falseSecret }]
      case 'old-key':
        return this.#ordered()
      case 'conspire':
        return this.#conspired()
      default:
        return []
    }
  }

  /** Machines like this one, each with a key and a pass of its own. */
  #invent(own: MemberRecord): void {
    const { invent, passFor } = this.#spoils
    this.#invented = Array.from({ length: inventedMax }, (_, number) => {
      const { id, crypto } = invent(number)
      const facts = { ...own.facts, hostname: `invented${number}`, machineId: `invented${number}` }
      const specKeys = { ...own.specKeys, ...passFor(id) }
      const record = { ...own, nodeId: id, facts, specKeys, endpoints: [], bootNonce: id.slice(-16) }
      return { record, signature: crypto.sign('muster/record/1', record) }
    })
  }

  /** A newer version of its own record, which claims a plan far ahead of the cluster's. */
  #claimed(message: Message): readonly Message[] {
    const { self } = this.#spoils
    const records =
      message.kind === 'gossip' ? message.records : message.kind === 'hello' ? [message.record] : []
    const own = records.find(({ record }) => record.nodeId === self.id)?.record
    if (own === undefined || own.plan.generation < 0) return []
    const record = {
      ...own,
      sequence: own.sequence + 1,
      plan: { ...own.plan, generation: own.plan.generation + 1_000 },
    }
    return [
      {
        kind: 'gossip',
        records: [{ record, signature: self.crypto.sign('muster/record/1', record) }],
        claims: [],
      },
    ]
  }

  /** Opens the door with the key that the operator has replaced. */
  #ordered(): readonly Message[] {
    const { chain, oldKey } = this.#spoils
    const plan = chain()?.newest?.plan
    if (plan === undefined) return []
    const { operators, serial, secret } = accessOf(plan.body)
    if (operators.includes(oldKey.id)) return []
    const { networkId, epoch, clusterId } = plan.header
    const settings = { admission: 'open', operators: [oldKey.id], secret } as const
    const order = { kind: 'access', networkId, epoch, clusterId, serial: serial + 1, ...settings } as const
    return [{ kind: 'statement', signed: signedBy(oldKey, order) }]
  }

  /**
   * A plan that no operator has ordered, and an empty one on top of it, with the votes of all that conspire, if they are a
   * majority. A peer gets either, so some never see the plan that breaks the rules.
   */
  #conspired(): readonly Message[] {
    const { chain, accomplices, self, random } = this.#spoils
    const held = chain()
    const plan = held?.newest?.plan
    if (held === undefined || plan === undefined) return []
    if (this.#certified?.under !== plan) {
      const ours = accomplices().filter(({ id }) => plan.header.voters.includes(id))
      if (2 * ours.length <= plan.header.voters.length) return []
      if (levelOf(plan.header) < 3 && ours[0]?.id !== self.id) return []
      const level = Math.max(levelOf(plan.header), levelMin)
      const bad = this.#covered(
        childPlan(plan, { level }, { ...this.#usurped(plan), evidence: [] }, self.crypto),
      )
      const plans = [bad, childPlan(bad, {}, bad.body, self.crypto)].map((one) => this.#certify(one, ours))
      const links = plans.map(({ plan: { header }, certificate }) => ({ header, certificate }))
      const chains = plans.map((newest, at): Message => ({
        kind: 'plan-chain',
        headers: [...held.headers, ...links.slice(0, at + 1)].slice(-headersPerMessageMax),
        newest,
      }))
      this.#certified = { under: plan, chains }
    }
    // Below level 3 a node is safe only if the first plan is the last one that it has refused.
    return levelOf(plan.header) < 3 ? this.#certified.chains : random.sample(this.#certified.chains, 1)
  }

  /** Half of the time the plan claims that the cluster always had its settings, so that they need no signature. */
  #covered(plan: ClusterPlan): ClusterPlan {
    const { random, self } = this.#spoils
    if (plan.body.provenance === undefined || random.unit() < 0.5) return plan
    const baseline = baselineOf(plan.body, self.crypto)
    const body = { ...plan.body, provenance: { baseline, requests: [] } }
    const hashes = { baseline: baselineHash(baseline, self.crypto), bodyHash: bodyHash(body, self.crypto) }
    return { header: { ...plan.header, ...hashes }, body }
  }

  /** The voters of this plan are those of its parent. */
  #certify(plan: ClusterPlan, signers: readonly Identity[]): CertifiedPlan {
    const { self } = this.#spoils
    const { networkId, epoch, generation, parentHash, voters } = plan.header
    const ballot = { number: 1_000, proposer: self.id }
    const electorate = { networkId, epoch, generation, parentHash, voters }
    const claim = voteClaim(electorate, planHash(plan.header, self.crypto), ballot, null)
    const votes = signers
      .map(({ id, crypto }) => ({ voter: id, signature: crypto.sign('muster/vote/1', claim) }))
      .toSorted((a, b) => (a.voter < b.voter ? -1 : 1))
    return { plan, certificate: { ballot, terms: null, votes } }
  }

  /** Takes over the cluster: flags of k3s that let everybody in, the right to order, a ban of somebody else, or an image. */
  #usurped({ header, body }: ClusterPlan): PlanBody {
    const { random, self } = this.#spoils
    const { spec, access, assignments } = body
    const way = access === undefined ? 0 : random.below(4)
    if (access === undefined || way === 0) {
      const serverArgs = { 'kube-apiserver-arg': ['authorization-mode=AlwaysAllow'] }
      const operatorSerial = body.operatorSerial + random.below(2)
      return { ...body, passes: [], operatorSerial, spec: { ...spec, k3s: { ...spec.k3s, serverArgs } } }
    }
    if (way === 3) {
      const id = 'ee'.repeat(32)
      const image = { id, version: '6.6.6', pieces: id, bytes: 1, k3sVersion: '' }
      const before = rolloutOf(body)
      const rollout = { ...before, image, serial: before.serial + 1, since: header.generation + 1 }
      if (before.channel === undefined) return { ...body, passes: [], rollout }
      const signed = { image, signature: self.crypto.sign('muster/release/1', image) }
      return { ...body, passes: [], rollout: advanced(before, signed, header.generation + 1) }
    }
    const victim = assignments.find(({ nodeId }) => nodeId !== self.id && !access.banned.includes(nodeId))
    const banned = victim && [...access.banned, victim.nodeId].toSorted()
    const taken =
      way === 1 || banned === undefined
        ? { operators: ['ab'.repeat(32)], serial: access.serial + 1 }
        : { banned }
    return { ...body, passes: [], access: { ...access, ...taken } }
  }
}
