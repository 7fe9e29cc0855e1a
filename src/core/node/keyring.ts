import { accessOf } from '../model/access.ts'
import type { Hash, Instant, NodeId } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'
import type { SignedStatement } from '../model/statement.ts'
import { unconfirmedAtStart, withSecret } from '../token/secrets.ts'
import type { NodeContext } from './outbox.ts'

/** How often members that lack the secret get it again, and how many at a time. */
const resendMs = 3_000
const batchMax = 16

/** How many secrets are kept in memory that came before the request that names them. */
const earlyMax = 4

/** Digits of a secret's digest that a record shows. */
const shownDigits = 16

/**
 * The network secrets that admit peers. The operator rotates the secret with a signed request that names the new one's
 * digest. Members send it to each other over their links, and show in their records that they have it. The previous
 * secret stays valid, for nodes of the plan only, until all have the new one.
 */
export class Keyring {
  readonly #context: NodeContext
  readonly #digests = new Map<string, Hash>()
  #secrets: readonly string[]
  #published: readonly string[]
  /** The sender may be the only node that has one of these, and may be gone before it sends it again. */
  #early: readonly string[] = []
  #sentAt: Instant = Number.NEGATIVE_INFINITY
  #sent: string | undefined
  #isDistributing = false
  /** Whether the secrets are in the node's own state. A rollout may replace the file that has the token. */
  #isStored = false
  /** The secret of a changed token in the configuration. It may be the way back in, after rotations that this node missed. */
  #unconfirmed: string | undefined
  /** Digest of the plan's secret, once a peer has refused it as rotated. */
  #refused: Hash | undefined

  constructor(context: NodeContext) {
    this.#context = context
    this.#secrets = context.init.secrets ?? []
    this.#published = this.#secrets
    this.#unconfirmed = unconfirmedAtStart(context.init.stored.values.secrets, this.#secrets[0])
  }

  /** All that this node has, in hex, the current one first. */
  get secrets(): readonly string[] {
    return this.#published
  }

  /** Whether a connected node lacked a secret when `settle` last ran. */
  get isHandingOut(): boolean {
    return this.#isDistributing
  }

  /** Digests of all secrets that this node has. */
  get digests(): readonly Hash[] {
    return this.#secrets.map((secret) => this.#digestOf(secret))
  }

  #digestOf(secret: string): Hash {
    let digest = this.#digests.get(secret)
    if (digest === undefined) {
      digest = this.#context.init.crypto.digest('muster/secret/1', { secret })
      this.#digests.set(secret, digest)
    }
    return digest
  }

  /** Stores a secret if the plan or a signed request names it. Returns whether it is new. */
  take(secret: string, plan: ClusterPlan | undefined, statements: readonly SignedStatement[]): boolean {
    if (plan === undefined || this.#secrets.includes(secret)) return false
    const isNamed = namedBy(plan, statements).includes(this.#digestOf(secret))
    this.#early = [...(isNamed ? [] : [secret]), ...this.#early.filter((one) => one !== secret)].slice(
      0,
      earlyMax,
    )
    if (!isNamed) return false
    // The cluster has a secret that is newer than the configuration's.
    this.#unconfirmed = undefined
    // Until the plan names it, the others know only the current one: a restart must begin with that.
    this.#keep(this.#secrets[0] ?? secret, withSecret(secret, this.#secrets))
    return true
  }

  /** Stores the secret of a request that becomes pending only with the next plan, and gives these nodes a spare copy. */
  expect(secret: string, holders: readonly NodeId[]): void {
    if (!this.#secrets.includes(secret))
      this.#keep(this.#secrets[0] ?? secret, withSecret(secret, this.#secrets))
    for (const id of holders.slice(0, batchMax)) this.#context.outbox.send(id, { kind: 'secret', secret })
  }

  /** A peer says that the current secret was rotated. That may be an unconfirmed one, which says nothing about the plan's. */
  noteRotated(plan: ClusterPlan | undefined): void {
    const wanted = plan && accessOf(plan.body).secret
    // Several peers refuse the same secret at once.
    if (this.#refused === wanted && this.#unconfirmed === undefined) return
    this.#refused = wanted !== undefined && this.#published[0] === this.#find(wanted) ? wanted : undefined
  }

  /** The secret with this digest. A plan names none until the first rotation. */
  #find(digest: Hash | ''): string | undefined {
    return this.#secrets.find((one) => digest === '' || this.#digestOf(one) === digest)
  }

  /** Remembers these secrets, and with which one the next start begins. */
  #keep(current: string, secrets: readonly string[]): void {
    this.#secrets = [current, ...secrets.filter((one) => one !== current)]
    this.#isStored = true
    const unconfirmed = this.#unconfirmed === undefined ? {} : { unconfirmed: this.#unconfirmed }
    const value = { secrets: this.#secrets, ...unconfirmed }
    this.#context.outbox.persist({ op: 'put', key: 'secrets', value })
  }

  /**
   * What this node's record shows of the plan's secret; undefined if it lacks it or the secret was never rotated. A
   * secret that is only requested admits no peer here yet, so the others must keep the previous one for this node.
   */
  shown(plan: ClusterPlan): string | undefined {
    const { secret } = accessOf(plan.body)
    return secret !== '' && this.digests.includes(secret) ? secret.slice(0, shownDigits) : undefined
  }

  /** Activates the plan's secret, and sends it to members that lack it. */
  settle(
    plan: ClusterPlan | undefined,
    statements: readonly SignedStatement[],
    view: MembershipView,
    connected: readonly NodeId[],
  ): void {
    this.#isDistributing = false
    if (plan === undefined || this.#secrets.length === 0) return
    const named = namedBy(plan, statements)
    if (named.length === 0) return
    for (const early of this.#early)
      if (named.includes(this.#digestOf(early))) this.take(early, plan, statements)
    const members = membersById(view)
    const [newest = ''] = named
    const lacks = (id: NodeId): boolean =>
      members.get(id)?.record.specKeys['secret'] !== newest.slice(0, shownDigits)
    // A banned server stays in the plan until it can be replaced, and never gets the secret.
    const { banned } = accessOf(plan.body)
    const secret = this.#find(newest)
    this.#open(plan, secret, (id) => lacks(id) && id !== this.#context.init.self && !banned.includes(id))
    if (secret === undefined) return
    // Voters first, since they make the plan. Every node passes the request on, and later requests build on it, so the
    // secret must not be lost while the request lives.
    const audience = [
      ...new Set([...plan.header.voters, ...plan.body.assignments.map(({ nodeId }) => nodeId)]),
    ]
    const lacking = audience.filter((id) => connected.includes(id) && lacks(id))
    this.#isDistributing = lacking.length > 0
    const { moment, outbox } = this.#context
    // A new secret goes out at once: until then it is on one disk only.
    if (!this.#isDistributing || (secret === this.#sent && moment.now < this.#sentAt + resendMs)) return
    this.#sent = secret
    this.#sentAt = moment.now
    for (const id of lacking.slice(0, batchMax)) outbox.send(id, { kind: 'secret', secret })
  }

  /** When members that lack the secret get it again. */
  nextDeadline(): Instant {
    return this.#isDistributing ? this.#sentAt + resendMs : Number.POSITIVE_INFINITY
  }

  /**
   * Publishes the valid secrets to the network, the current one first.
   * @param newest that of a pending request, or else the plan's
   */
  #open({ body }: ClusterPlan, newest: string | undefined, lacks: (id: NodeId) => boolean): void {
    const { secret: wanted } = accessOf(body)
    const current = this.#find(wanted)
    if (current === undefined) return
    // The request was applied. A node without an assignment is refused before it gets the plan that says so.
    const isOvertaken = this.#refused === wanted && this.#unconfirmed === undefined
    if (isOvertaken && newest !== undefined && newest !== current)
      return this.#publish([newest, ...this.#published])
    if (wanted === '') return this.#publish([current, ...this.#published])
    const previous = body.assignments.some(({ nodeId }) => lacks(nodeId))
      ? this.#secrets.filter((one) => one !== current)
      : []
    const isConfirmed = this.#unconfirmed === current
    if (isConfirmed) this.#unconfirmed = undefined
    if (this.#secrets[0] !== current || !this.#isStored || isConfirmed) this.#keep(current, this.#secrets)
    // An unconfirmed secret may be an old one: it admits only nodes of the plan, until the plan's own is refused.
    const unconfirmed = this.#unconfirmed === undefined ? [] : [this.#unconfirmed]
    const first = this.#refused === wanted ? unconfirmed : []
    this.#publish([...first, current, ...unconfirmed, ...previous])
  }

  #publish(valid: readonly string[]): void {
    const secrets = [...new Set(valid)]
    if (sameData(secrets, this.#published)) return
    this.#published = secrets
    this.#context.outbox.push({ kind: 'secrets', secrets })
  }
}

/** Digests of the secrets that requests and the plan name, newest first. Empty if the secret was never rotated. */
function namedBy(plan: ClusterPlan, statements: readonly SignedStatement[]): readonly Hash[] {
  const { secret, serial } = accessOf(plan.body)
  const requested = statements
    .flatMap(({ statement }) => (statement.kind === 'access' && statement.serial > serial ? [statement] : []))
    .toSorted((a, b) => b.serial - a.serial)
    .map((statement) => statement.secret)
  return [...new Set([...requested, secret])].filter((digest) => digest !== '')
}
