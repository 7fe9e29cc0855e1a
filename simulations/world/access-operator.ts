import type { AccessSettings, Admission, Voucher } from '../../src/core/model/access.ts'
import {
  accessOf,
  accessSettingsOf,
  admitClaim,
  voucherClaim,
  writeTicket,
} from '../../src/core/model/access.ts'
import type { Hash, NodeId } from '../../src/core/model/ids.ts'
import { levelOf } from '../../src/core/model/level.ts'
import type { CertifiedPlan, ClusterPlan } from '../../src/core/model/plan.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import { settingsDigest } from '../../src/core/model/settings.ts'
import type { SignedStatement, Statement } from '../../src/core/model/statement.ts'
import type { Timeline } from '../kernel/timeline.ts'
import { seedBytes } from '../kernel/streams.ts'
import type { Fault, Plan } from '../plan/plan.ts'
import { dateAt, serialAt } from './dates.ts'
import { networkId } from './hardware.ts'
import type { Identity } from './identity.ts'
import { makeOperator } from './identity.ts'
import type { Machine, SiteToken } from './machine.ts'
import { firstSecret } from './machine.ts'
import type { OperatorKeys } from './operator-keys.ts'
import { reportedBy } from './reported.ts'
import { isLive, signedBy } from './wishes.ts'

/** How often the operator polls the site. */
const pollMs = 2_000
/** A machine that stays pending for this long is admitted manually, and gets the current token. */
const outsideMs = 15_000
/** An accepted request that no plan has applied is repeated after this. */
const againMs = 60_000
/** How long the operator insists on a ban that is refused. */
const insistsMs = 30_000
/** Numbers of the requests. */
const requests = { admit: 2_000_000, access: 2_000_001, ban: 2_000_002, hasty: 2_000_003 } as const
/** When the voucher of the site was signed: a day before the run. */
const voucherSignedAt = -86_400_000
const voucherSerial = serialAt(voucherSignedAt)
/** A voucher lasts longer than any run, unless the plan says when it ends. */
const voucherLastsMs = 1_000 * 86_400_000

/** A join ticket as it was signed: with an operator key, or with a voucher. */
export interface IssuedTicket {
  readonly at: number
  readonly signer: string
}

/** What the access operator observes and controls. */
interface Site {
  readonly plan: Plan
  readonly timeline: Timeline
  readonly machines: readonly Machine[]
  readonly isLeaving: (machine: Machine) => boolean
  /** The agent of this machine starts again. */
  readonly restart: (machine: Machine) => void
}

/** A change of the settings: what they should be, by what they are. */
type Step = (access: AccessSettings) => Partial<AccessSettings>

interface Ban {
  awaitsPlan?: boolean
  readonly subjects: readonly NodeId[]
  readonly until: number
  /** The operator knows what it costs. */
  readonly isForced: boolean
  isTaken: boolean
  againAt: number
}

/**
 * The operator's part in access: admits and bans machines, and rotates the secret and the operator key. It submits one
 * request at a time, on any machine that accepts it, like a person who watches `muster access`. A hasty request is
 * submitted once, on the machine that the plan names, regardless of what is pending.
 */
export class AccessOperator {
  readonly #keys: OperatorKeys
  readonly #site: Site
  readonly #voucherKey: Identity
  readonly #voucher: Voucher
  readonly #steps: Step[] = []
  readonly #bans: Ban[] = []
  /** Since when each node is outside. */
  readonly #outside = new Map<NodeId, number>()
  #isWatching = false
  #wasHasty = false
  /** The key with which the operator signs now. */
  #key: Identity
  #target = 0
  #stepTakenAt = Number.NEGATIVE_INFINITY
  /** Passes that were signed, by node. */
  readonly tickets = new Map<NodeId, IssuedTicket[]>()
  /** Nodes whose ban the operator has signed. */
  readonly ordered = new Set<NodeId>()
  /** Those of them that are banned: a machine said so or enforces it, or a plan names it. Nothing is expected of them any more. */
  readonly banned = new Set<NodeId>()
  /** Every secret that the operator gave to the network, by its digest. */
  readonly secrets = new Map<Hash, string>()
  /** The settings that the operator meant to change with each request about access, or with those that it builds on. */
  readonly intents = new Map<string, readonly string[]>()
  /** What the operator writes into the files of machines now. */
  token: SiteToken

  constructor(keys: OperatorKeys, site: Site) {
    this.#keys = keys
    this.#site = site
    const [first] = keys.all
    this.#key = first
    this.token = { secret: firstSecret, operatorKey: first.id, admission: site.plan.admission ?? 'open' }
    this.#voucherKey = makeOperator(site.plan, 'voucher')
    const { vouched = site.plan.nodes, voucherEndsAt = voucherLastsMs } = site.plan
    const until = Math.floor(dateAt(voucherEndsAt))
    const claim = { key: this.#voucherKey.id, machines: vouched, until, serial: voucherSerial }
    const signature = first.crypto.sign('muster/order/1', voucherClaim(networkId, claim))
    this.#voucher = { ...claim, signature }
    this.#digest(firstSecret)
    if (site.plan.admission !== undefined) this.#watch()
  }

  /** The key with which the site is founded. */
  get firstKey(): Identity {
    return this.#keys.all[0]
  }

  /** The public key of the site's voucher, how many machines it lets in, and until when. */
  get voucher(): Pick<Voucher, 'key' | 'machines' | 'until'> {
    return this.#voucher
  }

  /** What a node shows of the voucher in its machine's file. Whoever has the file can make it for any node. */
  passFor(nodeId: NodeId): Readonly<Record<string, string>> {
    const { id: signer, crypto } = this.#voucherKey
    const pass = { nodeId, serial: voucherSerial }
    const signature = crypto.sign('muster/order/1', admitClaim(networkId, pass))
    this.#note(nodeId, signer)
    return writeTicket({ pass: { ...pass, signer, signature }, voucher: this.#voucher })
  }

  /** Changes the admission mode. */
  admit(admission: Admission, on: Machine, isHasty = false): void {
    this.#step(on, () => ({ admission }), isHasty)
  }

  /** Gives the network another secret. */
  rotate(on: Machine, isHasty = false): void {
    const { digest } = this.newSecret()
    this.#step(on, () => ({ secret: digest }), isHasty)
  }

  newSecret(): { readonly secret: string; readonly digest: Hash } {
    const secret = Buffer.from(seedBytes(this.#site.plan.seed, `secret/${this.secrets.size}`)).toString('hex')
    return { secret, digest: this.#digest(secret) }
  }

  /** Signs the rotation that a rekey carries into the next epoch. */
  rotationAfter(plan: ClusterPlan, secret: Hash): SignedStatement {
    const before = { kind: 'access', ...accessOf(plan.body) } as const
    const request = {
      ...({
        kind: 'access',
        ...aboutOf(plan),
        epoch: plan.header.epoch + 1,
        serial: before.serial + 1,
      } as const),
      ...accessSettingsOf({ ...before, secret }),
      bases: [settingsDigest(before, this.firstKey.crypto)],
      revokes: { keys: [], secrets: [before.secret || this.#digest(firstSecret)] },
    }
    this.intents.set(this.keyOf(request), ['secret'])
    this.#watch()
    return this.#keys.sign(plan, request)
  }

  /** Lets the second key sign as well. */
  addKey(on: Machine, isHasty = false): void {
    const second = this.#keys.all[1].id
    this.#step(
      on,
      ({ operators }) => ({ operators: [...new Set([...operators, second])].toSorted() }),
      isHasty,
    )
  }

  /** Adds the second key, and then removes the first one. */
  replaceKey(on: Machine, isHasty = false): void {
    this.addKey(on, isHasty)
    this.#step(on, () => ({ operators: [this.#keys.all[1].id] }), isHasty)
  }

  /** Frees the addresses of a banned node. */
  unblock(id: NodeId, on: Machine): void {
    this.#step(
      on,
      ({ unblocked = [] }) => ({ unblocked: [...new Set([...unblocked, id])].toSorted() }),
      false,
    )
  }

  /** Bans the nodes that the fault describes, as far as this machine can identify them. */
  banWhom(whom: Extract<Fault, { readonly kind: 'ban' }>['whom'], on: Machine): void {
    const newest = on.core?.glance().chain.newest
    const subjects = whom.map((who) => {
      if (typeof who === 'number') return this.#site.machines[who]?.disk.document?.identity.id
      if (who === 'leader') return newest?.certificate.ballot.proposer
      if (who === 'initialiser') return newest?.plan.header.grant?.team[0]
      return newest?.plan.body.assignments.find(({ role }) => role === 'control-plane')?.nodeId
    })
    const known = new Set(subjects.flatMap((id) => id ?? []))
    if (known.size > 0) this.ban([...known], on)
  }

  /** Bans nodes, on any other machine. */
  ban(subjects: readonly NodeId[], on: Machine, isForced = false): void {
    this.#target = on.index
    const until = this.#site.timeline.now + insistsMs
    this.#bans.push({ subjects: subjects.toSorted(), until, isForced, isTaken: false, againAt: 0 })
    this.#watch()
  }

  /** Takes the answer of a machine. */
  answered(requestId: number, accepted: boolean): void {
    if (!accepted) return
    const { now } = this.#site.timeline
    if (requestId === requests.access) this.#stepTakenAt = now
    const [ban] = this.#bans
    if (requestId !== requests.ban || ban === undefined) return
    ban.againAt = now + againMs
    if (ban.awaitsPlan === true) return
    ban.isTaken = true
    for (const id of ban.subjects) this.banned.add(id)
  }

  /** A node cuts these off. The ban holds even if the answer to the operator was lost in a crash. */
  enforced(banned: readonly NodeId[]): void {
    for (const id of banned) if (this.ordered.has(id)) this.banned.add(id)
  }

  #step(on: Machine, step: Step, isHasty: boolean): void {
    const plan = planOf(on)
    this.#wasHasty ||= isHasty
    if (!isHasty) {
      this.#target = on.index
      this.#steps.push(step)
    } else if (plan !== undefined) this.#request(on, plan, step, requests.hasty)
    this.#watch()
  }

  #digest(secret: string): Hash {
    const digest = this.#keys.all[0].crypto.digest('muster/secret/1', { secret })
    this.secrets.set(digest, secret)
    return digest
  }

  #note(nodeId: NodeId, signer: string): void {
    const before = this.tickets.get(nodeId) ?? []
    if (before.some((ticket) => ticket.signer === signer && signer === this.#voucherKey.id)) return
    const at = signer === this.#voucherKey.id ? voucherSignedAt : this.#site.timeline.now
    this.tickets.set(nodeId, [...before, { at, signer }])
  }

  #watch(): void {
    if (this.#isWatching) return
    this.#isWatching = true
    const poll = (): void => {
      this.#poll()
      this.#site.timeline.after(pollMs, poll)
    }
    this.#site.timeline.after(0, poll)
  }

  #poll(): void {
    const newest = this.#newest()
    this.#key = this.#keys.under(newest)
    const target = this.#chooseTarget()
    const plan = planOf(target)
    if (target !== undefined && plan !== undefined) {
      this.#takeStep(target, plan)
      this.#takeBan(target, plan)
    }
    if (newest !== undefined) {
      const { admission, secret, operators, banned } = accessOf(newest.body)
      this.enforced(banned)
      const first = this.#keys.all[0].id
      this.token = {
        secret: this.secrets.get(secret) ?? firstSecret,
        operatorKey: operators.includes(first) ? first : this.#key.id,
        // A machine that is configured for restricted admission follows no open cluster.
        admission: admission === 'open' ? 'open' : (this.#site.plan.admission ?? 'open'),
      }
    }
    for (const machine of this.#site.machines) this.#admitIfPending(machine, newest, target)
  }

  /** The newest plan on any disk. */
  #newest(): ClusterPlan | undefined {
    let newest: ClusterPlan | undefined
    for (const { disk } of this.#site.machines) {
      const held = (disk.document?.values.plan as CertifiedPlan | undefined)?.plan
      if (held !== undefined && held.header.generation > (newest?.header.generation ?? -1)) newest = held
    }
    return newest
  }

  /** The next machine that can take a request: a different one each time, since one may be cut off. */
  #chooseTarget(): Machine | undefined {
    const { machines } = this.#site
    const subjects = this.#bans[0]?.subjects ?? []
    const from = this.#target
    const able = ({ id }: Machine): boolean =>
      id !== undefined && !this.banned.has(id) && !subjects.includes(id)
    const chosen = machines
      .map((_, step) => machines[(from + step) % machines.length] as Machine)
      .find((machine) => able(machine) && planOf(machine) !== undefined)
    this.#target = (chosen?.index ?? from) + 1
    return chosen
  }

  #takeStep(target: Machine, plan: ClusterPlan): void {
    const [step] = this.#steps
    if (step === undefined) return
    const settings = accessSettingsOf(accessOf(plan.body))
    if (sameData({ ...settings, ...step(settings) }, settings)) {
      this.#steps.shift()
      // `operator remove` ends by admitting the members again, with the key that is left.
      if (settings.admission !== 'open' && !settings.operators.includes(this.firstKey.id))
        for (const { nodeId } of plan.body.assignments) this.#letIn(nodeId, target)
      this.#stepTakenAt = Number.NEGATIVE_INFINITY
      return
    }
    if (this.#site.timeline.now >= this.#stepTakenAt + againMs)
      this.#request(target, plan, step, requests.access)
  }

  /** Signs a change of what this node reports, as the command line does. */
  #request(target: Machine, plan: ClusterPlan, step: Step, requestId: number): void {
    const { settings, pending, binding } = reportedBy(target, plan, 'access')
    const change = step(settings)
    const wanted = accessSettingsOf({ ...settings, ...change })
    const { secret } = accessOf(plan.body)
    // Newcomers follow only machines that the operator let in, and so do those that know another key.
    if (wanted.admission !== 'open' && wanted.secret === secret)
      for (const { nodeId } of plan.body.assignments) this.#letIn(nodeId, target)
    const known = this.secrets.get(change.secret ?? '')
    const request = {
      kind: 'access',
      ...aboutOf(plan),
      serial: settings.serial + 1,
      ...wanted,
      ...binding,
    } as const
    const inherited = [pending, request].flatMap((one) => (one && this.intents.get(this.keyOf(one))) ?? [])
    this.intents.set(this.keyOf(request), [...inherited, ...Object.keys(change)])
    this.#give(
      target,
      requestId,
      request,
      known === undefined || target.secrets.includes(known) ? {} : { secret: known },
    )
  }

  /** The key of a request in `intents`. */
  keyOf(request: Statement): string {
    return this.firstKey.crypto.digest('muster/order/1', request)
  }

  #takeBan(target: Machine, plan: ClusterPlan): void {
    const [ban] = this.#bans
    const { now } = this.#site.timeline
    if (ban === undefined || now < ban.againAt) return
    const { subjects, isForced } = ban
    const isDone = subjects.every((id) => accessOf(plan.body).banned.includes(id))
    if (isDone || (!ban.isTaken && now > ban.until)) return void this.#bans.shift()
    for (const id of subjects) this.ordered.add(id)
    // Every other ban is signed as by the command of the previous release, which leaves `after` out.
    const isVoter = subjects.some((id) => plan.header.voters.includes(id))
    ban.awaitsPlan = !isForced && isVoter && levelOf(plan.header) >= 6 && ban.until % 2_000 < 1_000
    const after = ban.awaitsPlan ? { after: accessOf(plan.body).banned.length } : {}
    this.#give(target, requests.ban, { kind: 'ban', ...aboutOf(plan), subjects, ...after }, { isForced })
  }

  /** Lets in a machine of the site that stays outside, and brings its file up to date. */
  #admitIfPending(machine: Machine, newest: ClusterPlan | undefined, target: Machine | undefined): void {
    const { id } = machine
    const { plan, timeline, isLeaving, restart } = this.#site
    if (id === undefined) return
    const isAssigned = newest !== undefined && assignmentOf(newest.body, id) !== undefined
    // An older disk may have none of the secrets that still count, or rotate a second time what the others have rotated
    // already. A node without a plan has only its token.
    const hasOlderDisk = this.#site.machines.some(
      (one) => one.disk.wasPutBack && (one === machine || planOf(one)?.header.epoch !== 0),
    )
    const hasNoPlan = planOf(machine) === undefined
    const lacksSecret = (hasOlderDisk || hasNoPlan) && !machine.secrets.includes(this.token.secret)
    const lacksKey = hasNoPlan && machine.token.operatorKey !== this.token.operatorKey
    // A new machine follows only members that were admitted with its key. After a hasty change of the key, that
    // admission may be missing or lost in a crash, and the machine lists the members as pending.
    const awaitsMembers = hasNoPlan && this.#wasHasty
    const isIn = isAssigned && !lacksSecret && !lacksKey && !awaitsMembers
    const isExpected = !isIn && !this.banned.has(id) && !isLeaving(machine)
    if (!isExpected) return void this.#outside.delete(id)
    const { now } = timeline
    const since = this.#outside.get(id)
    if (since === undefined) this.#outside.set(id, now)
    const isDue = newest === undefined ? this.#isApprovalNeeded : now >= (since ?? now) + outsideMs
    if (!isDue || (newest === undefined && since !== undefined && now < since + outsideMs)) return
    // A machine that is outside itself, with an old plan, can admit nobody. The next poll asks another.
    if (
      newest !== undefined &&
      target !== undefined &&
      this.#keyOn(target) !== this.#key &&
      !assignmentOf(newest.body, target.id!)
    )
      return
    this.#outside.set(id, now)
    if (!sameData(machine.token, this.token)) {
      machine.token = this.token
      return restart(machine)
    }
    const isClosed = newest === undefined || accessOf(newest.body).admission !== 'open'
    // A live system needs no more than a token that counts.
    if (isLive(plan, machine.index) || (isAssigned && !awaitsMembers)) return
    // `operator remove` admits the members again with the key that is left. A hasty operator has not waited for that.
    if (isClosed && this.#wasHasty && target !== undefined && newest !== undefined)
      for (const { nodeId } of newest.body.assignments) this.#letIn(nodeId, target)
    // The order may be given on the machine itself or on another one.
    if (isClosed)
      this.#letIn(
        id,
        machine.index % 2 === 0 && planOf(machine) === undefined ? machine : (target ?? machine),
        machine.token.operatorKey,
      )
  }

  /** Before there is a cluster, a voucher is enough, unless a node reports that it is used up or expired. */
  get #isApprovalNeeded(): boolean {
    const { plan, machines } = this.#site
    if (plan.admission !== 'voucher') return plan.admission === 'approve'
    const isSpent = (plan.vouched ?? plan.nodes) < plan.nodes || plan.voucherEndsAt !== undefined
    return isSpent && machines.some(({ core }) => core?.view().clusterObstacle?.reason === 'NotLetIn')
  }

  /** @param trusted the key in the subject's token. `node admit` takes no other while that one is valid. */
  #letIn(subject: NodeId, on: Machine, trusted?: string): void {
    const statement = {
      kind: 'admit',
      networkId,
      subject,
      serial: serialAt(this.#site.timeline.now),
    } as const
    const isValid = planOf(on)?.body.access?.operators.includes(trusted ?? '') === true
    const key = this.#keys.all.find(({ id }) => isValid && id === trusted) ?? this.#keyOn(on)
    this.#note(subject, key.id)
    on.push({
      kind: 'request',
      requestId: requests.admit,
      request: { kind: 'order', signed: signedBy(key, statement) },
    })
  }

  /** A key that may order on this machine. One without a plan knows that of its token, which is up to date. */
  #keyOn(machine: Machine): Identity {
    const plan = planOf(machine)
    if (plan !== undefined) return this.#keys.under(plan)
    return machine.token.operatorKey === this.firstKey.id ? this.firstKey : this.#key
  }

  #give(
    on: Machine,
    requestId: number,
    statement: Statement,
    more: { readonly secret?: string; readonly isForced?: boolean } = {},
  ): void {
    const plan = planOf(on)
    const signed =
      plan === undefined ? signedBy(this.#keyOn(on), statement) : this.#keys.sign(plan, statement)
    on.push({ kind: 'request', requestId, request: { kind: 'order', signed, ...more } })
  }
}

function planOf(machine: Machine | undefined): ClusterPlan | undefined {
  return machine?.core?.glance().chain.newest?.plan
}

function aboutOf({ header }: ClusterPlan): Pick<ClusterPlan['header'], 'networkId' | 'epoch' | 'clusterId'> {
  const { epoch, clusterId } = header
  return { networkId, epoch, clusterId }
}
