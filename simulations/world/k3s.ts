import { fingerprintOf } from '../../src/core/k3s/files.ts'
import type { HungPart, K3sObservation, K3sStep, K3sStepResult } from '../../src/core/k3s/types.ts'
import { EtcdReach, listed, losesItsError, quorum } from './etcd-reach.ts'
import type { RestoreStage } from './k3s-data.ts'
import { restore, secretsOf } from './k3s-data.ts'
import type { Etcd, K3sSurroundings, Member, Place, Snapshot } from './k3s-parts.ts'
import { accessKeyIn, accessOf, freshPlace, readFiles } from './k3s-parts.ts'
import { taggedDigest } from './tagged-crypto.ts'

// A small model of k3s and etcd, after the rules that simulations/k3s-contract cites from their sources:
//  * `cluster-init` and `server` are read only if there is no database on the disk;
//  * a full token pins the CA: a joiner refuses a server with another one;
//  * a server joins as a learner; etcd has one learner at a time, refuses a node name that it lists, and a change that
//    its own voters could not carry (strict reconfiguration, etcd 3.6);
//  * etcd promotes a learner that has caught up when it is asked to, alive or not. k3s asks now and then, and evicts one
//    without progress for five minutes;
//  * a removed member writes a tombstone and stops; the unit does not start while there is one. A member that was off
//    then may instead try to start forever, without a tombstone;
//  * a server whose Node object is deleted removes itself from etcd, and again if it comes back while it still has the
//    lease of the controllers that do this;
//  * a reset of the cluster leaves one member, which has removed all others.

/** A start that failed is tried again after this (Restart=always, RestartSec=5s). */
const restartMs = 5_000
/** A learner without progress is evicted after this (k3s, etcd.go). */
const learnerEvictMs = 300_000
/** The lease of k3s' own controllers (`kube-system/k3s-etcd`). */
const leaseMs = 45_000
/** How long after its start a learner has caught up. */
const catchUpMs = 2_000

/** k3s and etcd of the whole site. */
export class K3sSite {
  readonly #around: K3sSurroundings
  readonly #reach: EtcdReach
  readonly #places: Place[] = []
  readonly etcds = new Map<string, Etcd>()
  readonly #hung = new Map<number, { readonly part: HungPart; readonly until: 'restart' | 'power cut' }>()
  #serial = 0
  #ticking = false

  constructor(around: K3sSurroundings) {
    const hangs = (machine: number): boolean =>
      around.hangs(machine) || (this.#hung.get(machine)?.part ?? 'containerd') !== 'containerd'
    this.#around = { ...around, hangs }
    this.#reach = new EtcdReach(this.#around)
  }

  /** A part of k3s hangs. Only beside a hung containerd do etcd and the API keep working. */
  hang(machine: number, part: HungPart, until: 'restart' | 'power cut'): void {
    this.#hung.set(machine, { part, until })
  }

  /** CA on a machine's disk; empty: none. */
  authorityOf(machine: number): string {
    return this.#place(machine).authority
  }

  /** What lies on a machine, for the checkers. */
  placeOf(machine: number): Readonly<Place> {
    return this.#place(machine)
  }

  /** Whether a server's API answers on this machine, whoever may reach it. */
  serves(machine: number): boolean {
    const place = this.#place(machine)
    return (
      place.unit === 'running' &&
      place.role !== 'agent' &&
      this.#isReady(machine, place) &&
      this.#isMember(place)
    )
  }

  /** Whether one of these is an agent, and the other one of several servers. */
  hasChoice(a: number, b: number): boolean {
    const [agent, server] = this.#place(a).role === 'agent' ? [a, b] : [b, a]
    const voters = this.#etcdOf(this.#place(server))?.members.filter((member) => !member.learner) ?? []
    return this.#place(agent).role === 'agent' && this.#place(server).role !== 'agent' && voters.length > 1
  }

  /** The etcd cluster that this machine serves to everybody, and not to its own team alone; undefined: none. */
  openCluster(machine: number): string | undefined {
    const place = this.#place(machine)
    const etcd = place.access?.allow === 'all' ? this.#etcdOf(place) : undefined
    return etcd !== undefined && this.serves(machine) && this.#reach.hasQuorum(etcd, machine)
      ? etcd.key
      : undefined
  }

  /** A client writes through this server, which has a quorum. Returns the revision. */
  write(machine: number): number {
    const etcd = this.#etcdOf(this.#place(machine)) as Etcd
    const { now } = this.#around.timeline
    etcd.writes = [...etcd.writes, `${etcd.key.slice(0, 8)} ${now}`]
    for (const member of etcd.members)
      if (
        this.#reach.runs(member) &&
        (member.machine === machine || this.#around.reaches(machine, member.machine))
      )
        Object.assign(this.#place(member.machine), { writes: etcd.writes, writtenAt: now })
    return etcd.writes.length
  }

  /** The certificates of this machine's k3s end soon, until it restarts. */
  endCertificates(machine: number): void {
    this.#place(machine).renewalAt = this.#around.timeline.now
  }

  /** Somebody deletes the Node object of this server, which leads k3s' own controllers. */
  deleteNode(machine: number): void {
    const place = this.#place(machine)
    const etcd = this.#etcdOf(place)
    const member = etcd?.members.find((one) => one.id === place.etcd?.memberId)
    if (etcd === undefined || member === undefined || etcd.members.length === 1) return
    etcd.deleted.set(machine, this.#around.timeline.now + leaseMs)
    this.#drop(etcd, member)
    this.#around.tell({ machine, what: 'removed', detail: member.id, etcd })
  }

  /** `k3s server --cluster-reset` on a machine whose k3s is down: its member is the only one then. */
  reset(machine: number): void {
    const etcd = this.#etcdOf(this.#place(machine))
    for (const member of etcd?.members ?? []) {
      if (etcd === undefined || member.machine === machine) continue
      this.#drop(etcd, member)
      this.#around.tell({ machine, what: 'removed', detail: member.id, etcd })
    }
  }

  /** Power off: what runs stops, rules of the packet filter are gone. */
  powerOff(machine: number): void {
    const place = this.#place(machine)
    place.run += 1
    place.access = undefined
    this.#hung.delete(machine)
    if (place.unit === 'running' || place.unit === 'starting') place.unit = 'stopped'
    this.#memberStops(machine, place)
  }

  /** An empty disk. */
  wipe(machine: number): void {
    const { run } = this.#place(machine)
    this.#places[machine] = { ...freshPlace(), run: run + 1 }
  }

  /** All that a machine's disk holds of k3s now. */
  snapshot(machine: number): Readonly<Place> {
    const place = this.#place(machine)
    return { ...place, made: new Map(place.made) }
  }

  /** Replaces the k3s data on the disk of a machine that is off. */
  putBack(machine: number, kept: Readonly<Place>): void {
    this.#places[machine] = {
      ...kept,
      made: new Map(kept.made),
      run: this.#place(machine).run + 1,
      access: undefined,
      unit: kept.unit === 'absent' ? 'absent' : 'stopped',
    }
  }

  /** Copies the k3s data of another machine. */
  copy(from: number, to: number): void {
    this.putBack(to, { ...this.snapshot(from), registered: false })
  }

  /** Carries out one step, or a restore up to a stage. Throws nothing. */
  run(machine: number, step: K3sStep, until: RestoreStage = 'swapped'): K3sStepResult {
    const place = this.#place(machine)
    switch (step.kind) {
      case 'make-authority': {
        const authority = place.made.get(step.grant) ?? this.#name(`ca/${machine}/${step.grant}`)
        place.made.set(step.grant, authority)
        place.authority = authority
        return { kind: 'authority', grant: step.grant, secrets: secretsOf(authority, false) }
      }
      case 'restore': {
        const site = {
          ...this.#around,
          stop: () => this.#stop(machine, place),
          newAuthority: () => this.#name(`ca/${machine}/${step.grant}`),
          newEtcd: (snapshot: Snapshot) =>
            this.#newEtcd(machine, step.address, `restored ${step.grant}`, snapshot),
        }
        return restore(machine, place, step, site, until)
      }
      case 'prune-nodes':
        if (!this.serves(machine))
          return { kind: 'failed', step: step.kind, detail: 'the API does not answer' }
        place.hasStaleNodes = false
        break
      case 'configure':
        place.access = accessOf(step)
        place.files = fingerprintOf(step.files)
        readFiles(place, step.files)
        break
      case 'start':
        return this.#startStep(machine, place, step)
      case 'stop':
        this.#stop(machine, place)
        break
      case 'kill':
        if (place.unit !== 'running' && place.unit !== 'starting') break
        this.#stop(machine, place)
        place.unit = 'starting'
        this.#start(machine, place)
        break
      case 'clear':
        this.#stop(machine, place)
        this.#around.tell({ machine, what: 'cleared', detail: step.reason, etcd: this.#etcdOf(place) })
        Object.assign(place, { etcd: undefined, writes: [], hasNewKeys: false, hasStaleNodes: false })
        if (step.sealAs !== undefined) place.built = undefined
        place.tombstone = false
        place.authority = ''
        // The certificates of the agent and its list of servers are deleted as well.
        place.registered = false
        place.made.clear()
        place.files = ''
        place.unit = 'absent'
        break
      case 'promote':
        return this.#askForPromotion(machine, place, step.servers)
      case 'remove-member':
        return this.#remove(machine, place, step.memberId)
      case 'confirm-removal':
        return this.#confirm(machine, place, step)
    }
    return { kind: 'done', step: step.kind }
  }

  observe(machine: number): K3sObservation {
    const place = this.#place(machine)
    const { now } = this.#around.timeline
    const server = place.unit === 'running' && place.role !== 'agent'
    const ready = place.unit === 'running' && this.#isReady(machine, place)
    const etcd = this.#etcdOf(place)
    const quorum =
      server && etcd !== undefined && this.#isMember(place) && this.#reach.hasQuorum(etcd, machine)
    const member = etcd?.members.find(({ id }) => id === place.etcd?.memberId)
    const answers = quorum && this.#reach.answers(machine)
    const isLearner = answers && member?.learner === true && this.#hasCaughtUp(member)
    const hung = this.#hung.get(machine)?.part ?? (this.#around.hangs(machine) ? 'k3s' : undefined)
    return {
      ...(hung !== undefined && place.unit === 'running' && { hung }),
      installed: true,
      version: 'v1',
      unit: place.unit,
      runsAgent: place.role === 'agent',
      detail: place.detail,
      apiAnswers: server ? ready : place.registered && this.#reach.answers(machine),
      ready: server ? ready && quorum : ready && place.registered,
      hasEtcdData: place.etcd !== undefined,
      ...(place.etcd === undefined ? {} : { etcdMember: place.etcd.memberId }),
      ...(isLearner && { isLearner }),
      ...(place.writes.length === 0 || quorum
        ? {}
        : { database: { revision: place.writes.length, writtenAt: Math.floor(place.writtenAt / 1_000) } }),
      ...(place.hasStaleNodes ? { hasStaleNodes: true } : {}),
      crashLooping: false,
      certificatesEnd: now >= place.renewalAt && place.startedAt < place.renewalAt ? 'soon' : 'later',
      tombstone: place.tombstone,
      caHash: place.authority,
      configured: place.files,
      access: accessKeyIn(place.access),
      members: answers && member?.learner === false ? listed(etcd) : undefined,
    }
  }

  /** Whether this machine could read or change etcd now. */
  hasQuorum(etcd: Etcd, machine: number): boolean {
    return this.#reach.hasQuorum(etcd, machine)
  }

  #startStep(machine: number, place: Place, step: Extract<K3sStep, { kind: 'start' }>): K3sStepResult {
    place.access = accessOf(step)
    const files = fingerprintOf(step.files)
    const changed = files !== place.files
    const sameUnit = place.role !== undefined && (place.role === 'agent') === (step.role === 'agent')
    place.files = files
    readFiles(place, step.files)
    const runs = place.unit === 'running' || place.unit === 'starting'
    place.role = step.role
    if (runs && sameUnit && !changed && !step.restart) return { kind: 'done', step: 'start' }
    this.#stop(machine, place)
    place.unit = 'starting'
    this.#start(machine, place)
    return { kind: 'done', step: 'start' }
  }

  /** The unit starts, and starts again whenever it fails, until somebody stops it. */
  #start(machine: number, place: Place): void {
    const run = ++place.run
    place.readConfig = place.config
    place.startedAt = this.#around.timeline.now
    const { timeline, random, startMs } = this.#around
    if (place.tombstone) {
      place.unit = 'stopped'
      place.detail = 'a tombstone forbids the start'
      return
    }
    const again = (ms: number, job: () => void): void =>
      timeline.after(ms, () => {
        if (place.run === run && this.#places[machine] === place && this.#around.powered(machine)) job()
      })
    const attempt = (): void => {
      if (this.#around.hangs(machine)) return again(restartMs, attempt)
      const trouble = place.role === 'agent' ? this.#register(machine, place) : this.#enter(machine, place)
      place.detail = trouble ?? ''
      if (place.tombstone) {
        place.unit = 'stopped'
        return
      }
      if (trouble !== undefined) return again(restartMs, attempt)
      place.unit = 'running'
      place.readyAt = timeline.now + random.between(...startMs)
      this.#around.tell({ machine, what: 'running', detail: place.role ?? '', etcd: this.#etcdOf(place) })
    }
    again(random.between(50, 300), attempt)
  }

  /** Starts a server: it resumes its database, makes a new one, or joins one. Returns the reason if it cannot. */
  #enter(machine: number, place: Place): string | undefined {
    const { timeline } = this.#around
    const address = this.#around.addressOf(machine)
    if (place.etcd !== undefined) {
      const etcd = this.etcds.get(place.etcd.key) as Etcd
      if (etcd.removed.has(place.etcd.memberId)) {
        if (!this.#reach.anyVoterReachable(etcd, machine) || losesItsError(place.etcd.memberId))
          return 'etcd does not answer'
        place.tombstone = true
        this.#around.tell({ machine, what: 'tombstone', detail: place.etcd.memberId, etcd })
        return 'this member was removed'
      }
      const member = etcd.members.find((one) => one.id === place.etcd?.memberId)
      if (member === undefined) return 'etcd does not know this member'
      member.name = `m${member.machine}`
      member.since = timeline.now
      member.progressAt = timeline.now
      return undefined
    }
    if (place.role === 'server-init' || place.server === '') {
      const authority = place.authority === '' ? this.#name(`ca/${machine}`) : place.authority
      place.authority = authority
      const etcd = this.#newEtcd(machine, address, place.token, { authority, writes: [], hasNewKeys: false })
      const { key } = etcd
      const member = etcd.members[0] as Member
      member.since = timeline.now
      place.etcd = { key, memberId: member.id }
      this.#around.tell({ machine, what: 'cluster made', detail: key.slice(0, 8), etcd })
      this.#keepTicking()
      return undefined
    }
    const trouble = this.#join(machine, place, address)
    if (trouble !== undefined) {
      this.#around.tell({ machine, what: 'join refused', detail: trouble, etcd: undefined })
    }
    return trouble
  }

  #join(machine: number, place: Place, address: string): string | undefined {
    const server = this.#serverAt(machine, place.server)
    if (typeof server === 'string') return server
    const { etcd } = server
    if (place.pin !== etcd.authority) return 'token CA hash does not match the cluster'
    if (place.authority !== '' && place.authority !== etcd.authority) return 'other CA files are on this disk'
    if (!this.#reach.hasQuorum(etcd, server.machine)) return 'etcd has no leader'
    if (etcd.members.some((member) => member.address === address)) return 'duplicate node name found'
    if (etcd.members.some((member) => member.learner)) return 'too many learner members in cluster'
    const voters = etcd.members.filter((member) => !member.learner)
    const connected = this.#reach.connected(etcd, server.machine)
    const need = voters.length === 1 ? 1 : quorum(voters.length + 1)
    if (connected < need) return 'unhealthy cluster'
    const member = this.#newMember(machine, address, true)
    member.since = this.#around.timeline.now
    etcd.members = [...etcd.members, member]
    Object.assign(place, { authority: etcd.authority, hasNewKeys: etcd.hasNewKeys, writes: etcd.writes })
    place.etcd = { key: etcd.key, memberId: member.id }
    this.#around.tell({ machine, what: 'joined', detail: member.id, etcd })
    this.#keepTicking()
    return undefined
  }

  /** Starts an agent: it registers with its server, or with one that it knew before. Returns why it cannot. */
  #register(machine: number, place: Place): string | undefined {
    const server = this.#serverAt(machine, place.server)
    if (typeof server === 'string' && !place.registered) return server
    if (typeof server !== 'string' && place.pin !== server.etcd.authority) {
      return 'token CA hash does not match the cluster'
    }
    if (typeof server !== 'string') place.authority = server.etcd.authority
    place.registered = true
    return undefined
  }

  #serverAt(machine: number, address: string): { machine: number; etcd: Etcd } | string {
    for (const [index, place] of this.#places.entries()) {
      if (place === undefined || index === machine || !this.#around.powered(index)) continue
      if (this.#around.addressOf(index) !== address || !this.serves(index)) continue
      if (!this.#around.reaches(machine, index)) return 'the server does not answer'
      const allow = place.access?.allow ?? 'all'
      if (allow !== 'all' && !allow.includes(this.#around.addressOf(machine))) {
        return 'the server does not answer'
      }
      const etcd = this.#etcdOf(place)
      if (etcd !== undefined) return { machine: index, etcd }
    }
    return 'the server does not answer'
  }

  #remove(machine: number, place: Place, memberId: string): K3sStepResult {
    const etcd = this.#etcdOf(place)
    const failed = (detail: string): K3sStepResult => {
      this.#around.tell({ machine, what: 'removal refused', detail, etcd })
      return { kind: 'failed', step: 'remove-member', detail }
    }
    if (etcd === undefined || !this.serves(machine)) return failed('etcd does not answer')
    if (!this.#reach.hasQuorum(etcd, machine)) return failed('etcd has no leader')
    const member = etcd.members.find((one) => one.id === memberId)
    if (member === undefined) return { kind: 'done', step: 'remove-member' }
    if (!member.learner) {
      const left = etcd.members.filter((one) => !one.learner && one !== member)
      const started = left.filter(
        (one) => this.#reach.runs(one) && this.#around.reaches(machine, one.machine),
      ).length
      if (started < quorum(left.length))
        return failed('re-configuration failed due to not enough started members')
    }
    this.#drop(etcd, member)
    this.#around.tell({ machine, what: 'removed', detail: memberId, etcd })
    return { kind: 'done', step: 'remove-member' }
  }

  #confirm(
    machine: number,
    place: Place,
    { kind, memberId, servers }: Extract<K3sStep, { kind: 'confirm-removal' }>,
  ): K3sStepResult {
    for (const address of servers) {
      const server = this.#serverAt(machine, address)
      if (typeof server === 'string' || !this.#reach.hasQuorum(server.etcd, server.machine)) continue
      if (server.etcd.members.every(({ id }) => id !== memberId)) {
        place.tombstone = true
        this.#around.tell({ machine, what: 'tombstone', detail: memberId, etcd: server.etcd })
      }
      return { kind: 'done', step: kind }
    }
    return { kind: 'failed', step: kind, detail: 'no server answers' }
  }

  #drop(etcd: Etcd, member: Member): void {
    etcd.members = etcd.members.filter((one) => one !== member)
    etcd.removed.add(member.id)
    this.#bury(etcd, member)
  }

  /**
   * A removed member that runs learns of it from the first voter that it reaches, writes its tombstone and stops; or its
   * etcd ends alone, and k3s runs on.
   */
  #bury(etcd: Etcd, member: Member): void {
    const place = this.#place(member.machine)
    if (place.etcd?.memberId !== member.id || place.unit !== 'running' || losesItsError(member.id)) return
    if (!this.#reach.answers(member.machine) || !this.#reach.anyVoterReachable(etcd, member.machine))
      return this.#around.timeline.after(restartMs, () => this.#bury(etcd, member))
    place.tombstone = true
    this.#around.tell({ machine: member.machine, what: 'tombstone', detail: member.id, etcd })
    this.#stop(member.machine, place)
  }

  /** etcd's leader promotes learners that have caught up, and evicts those without progress. */
  #keepTicking(): void {
    if (this.#ticking) return
    this.#ticking = true
    const tick = (): void => {
      this.#ticking = false
      for (const etcd of this.etcds.values()) this.#tick(etcd)
      if ([...this.etcds.values()].some((etcd) => etcd.members.some((member) => member.learner))) {
        this.#keepTicking()
      }
    }
    this.#around.timeline.after(this.#around.promoteMs, tick)
  }

  #tick(etcd: Etcd): void {
    const { now } = this.#around.timeline
    const learner = etcd.members.find((member) => member.learner)
    if (learner === undefined) return
    const leader = etcd.members.find(
      (member) => !member.learner && this.#reach.runs(member) && this.#reach.hasQuorum(etcd, member.machine),
    )
    if (leader === undefined) return
    const runs = this.#reach.runs(learner) && this.#around.reaches(leader.machine, learner.machine)
    if (runs && this.#hasCaughtUp(learner)) {
      this.#promote(etcd, learner, 'k3s')
    } else if (runs) {
      learner.progressAt = now
    } else if (now >= learner.progressAt + learnerEvictMs) {
      this.#drop(etcd, learner)
      this.#around.tell({ machine: learner.machine, what: 'evicted', detail: learner.id, etcd })
    }
  }

  #hasCaughtUp({ since }: Member): boolean {
    return since !== undefined && this.#around.timeline.now >= since + catchUpMs
  }

  #askForPromotion(machine: number, place: Place, servers: readonly string[]): K3sStepResult {
    const etcd = this.#etcdOf(place)
    const learner = etcd?.members.find((one) => one.id === place.etcd?.memberId && one.learner)
    if (etcd === undefined || learner === undefined) return { kind: 'done', step: 'promote' }
    const isHeard = etcd.members.some(
      (voter) =>
        !voter.learner &&
        servers.includes(voter.address) &&
        this.#reach.runs(voter) &&
        this.#around.reaches(machine, voter.machine) &&
        this.#reach.hasQuorum(etcd, voter.machine),
    )
    if (!isHeard) return { kind: 'failed', step: 'promote', detail: 'no voter answers' }
    this.#promote(etcd, learner, 'muster')
    return { kind: 'done', step: 'promote' }
  }

  #promote(etcd: Etcd, learner: Member, by: 'k3s' | 'muster'): void {
    learner.learner = false
    learner.name = `m${learner.machine}`
    this.#around.tell({ machine: learner.machine, what: 'promoted', detail: by, etcd })
    // Its k3s works now, and finds the Node object that is still to be deleted.
    if (this.#around.timeline.now < (etcd.deleted.get(learner.machine) ?? 0)) this.deleteNode(learner.machine)
  }

  #stop(machine: number, place: Place): void {
    if (this.#hung.get(machine)?.until === 'restart') this.#hung.delete(machine)
    place.run += 1
    this.#memberStops(machine, place)
    if (place.unit === 'running') {
      this.#around.tell({ machine, what: 'stopped', detail: place.role ?? '', etcd: this.#etcdOf(place) })
    }
    if (place.unit !== 'absent') place.unit = 'stopped'
  }

  /** Only the original counts: a machine that runs on a copy of a member's disk is not that member. */
  #memberStops(machine: number, place: Place): void {
    const member = this.#etcdOf(place)?.members.find((one) => one.id === place.etcd?.memberId)
    if (member?.machine === machine) member.since = undefined
  }

  #isReady(machine: number, place: Place): boolean {
    return this.#around.timeline.now >= place.readyAt && this.#reach.answers(machine)
  }

  #newEtcd(
    machine: number,
    address: string,
    token: string,
    { authority, writes, hasNewKeys }: Snapshot,
  ): Etcd {
    const etcd = {
      ...{
        key: this.#name(`etcd/${machine}`),
        token,
        authority,
        hasNewKeys,
        writes,
        restoredWrites: writes.length,
      },
      members: [this.#newMember(machine, address, false)],
      removed: new Set<string>(),
      deleted: new Map<number, number>(),
    }
    this.etcds.set(etcd.key, etcd)
    return etcd
  }

  #newMember(machine: number, address: string, learner: boolean): Member {
    const id = this.#name(`member/${machine}`).slice(0, 16)
    const { now } = this.#around.timeline
    return { id, machine, address, name: `m${machine}`, learner, since: undefined, progressAt: now }
  }

  #isMember(place: Place): boolean {
    return this.#etcdOf(place)?.members.some(({ id }) => id === place.etcd?.memberId) === true
  }

  #etcdOf(place: Place): Etcd | undefined {
    return place.etcd === undefined ? undefined : this.etcds.get(place.etcd.key)
  }

  #name(what: string): string {
    return taggedDigest('k3s', { what, serial: this.#serial++ })
  }

  #place(machine: number): Place {
    return (this.#places[machine] ??= freshPlace())
  }
}
