import { decideIdentity } from '../../src/core/identity/clone.ts'
import type { Effect } from '../../src/core/effect.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import type { BootstrapSetting } from '../../src/core/model/spec.ts'
import { ClusterNode } from '../../src/core/node.ts'
import { stream } from '../kernel/streams.ts'
import { Timeline } from '../kernel/timeline.ts'
import type { Fault, Plan } from '../plan/plan.ts'
import { previousCore } from '../releases/versions.ts'
import type { CoreFactory } from './core.ts'
import { dateOn } from './dates.ts'
import { Disasters } from './disasters.ts'
import { Disk } from './disk.ts'
import { Driver } from './driver.ts'
import { hardwareOf } from './hardware.ts'
import { AccessOperator } from './access-operator.ts'
import { makeIdentity } from './identity.ts'
import { initOf } from './init.ts'
import { K3sSite } from './k3s.ts'
import { Liars } from './liars.ts'
import type { MachineWorld } from './machine.ts'
import { isOfAgent, Machine } from './machine.ts'
import { Mishaps } from './mishaps.ts'
import { Releaser } from './releaser.ts'
import type { Trouble } from './spells.ts'
import { Systems } from './systems.ts'
import { WallClocks } from './wall-clocks.ts'
import type { Watcher } from './watcher.ts'
import { together } from './watcher.ts'
import { SimulatedNetwork } from './network.ts'
import { overheard } from './overheard.ts'
import { overlayPasses } from './overlay.ts'
import { Operator } from './operator.ts'
import { OperatorKeys } from './operator-keys.ts'
import { Strangers } from './strangers.ts'
import { bootstrapOf, releaseOf, unlikenessOf } from './wishes.ts'

/** The overlay's device comes up in this time. */
const overlayMs = 50
/** How long an agent is down when the healing upgrades it. */
const upgradeMs = 500
/** How often etcd's leader looks for learners to promote: every 15 s in k3s, shorter here like other timers. */
const promoteMs = 3_000
/** Clocks start at a random offset up to this. */
const clockOffsetMs = 100_000

/** A simulated site without its checkers: machines, network, disks, clocks, k3s, and the faults of the plan. */
export class World {
  readonly plan: Plan
  readonly timeline = new Timeline()
  readonly machines: readonly Machine[]
  readonly network: SimulatedNetwork
  readonly k3s: K3sSite
  readonly systems: Systems
  readonly releaser: Releaser
  readonly #driver: Driver
  readonly keys: OperatorKeys
  readonly operator: Operator
  readonly accessOperator: AccessOperator
  readonly disasters: Disasters
  /** Only if the plan has `clocks`. */
  readonly wallClocks: WallClocks | undefined
  readonly liars: Liars
  readonly strangers: Strangers
  readonly #watch: Required<Watcher>
  readonly #makeCore: CoreFactory
  readonly #bootstrap: BootstrapSetting
  readonly #diskRandom
  readonly #ends
  readonly #mishaps: Mishaps
  #healed = false
  /** Identities that ever had power, in order of their first start. */
  readonly identities = new Map<string, number>()
  /** Identities that may vote twice, and how often: their disk was restored or copied, or they lie. */
  readonly amnesiacs = new Map<NodeId, number>()
  /** Machines whose disk was put back, copied or damaged: only these may wait for a person. */
  readonly damaged = new Set<number>()

  constructor(
    plan: Plan,
    watchers: readonly Watcher[],
    makeCore: CoreFactory = (init) => new ClusterNode(init),
  ) {
    this.plan = plan
    this.disasters = new Disasters(this, () => this.#watch)
    this.wallClocks = plan.clocks && new WallClocks(this, plan.clocks)
    const parts = [plan.hasData === true ? this.disasters : undefined, this.wallClocks]
    this.#watch = together([...watchers, ...parts.flatMap((part) => part?.watcher ?? [])])
    this.#makeCore = makeCore
    const keys = new OperatorKeys(plan)
    this.keys = keys
    this.operator = new Operator(keys, this.timeline, {
      on: (machine) => this.boot(machine),
      off: (machine) => this.powerOff(machine, 'left the cluster', undefined),
    })
    this.#diskRandom = stream(plan.seed, 'disk')
    this.#ends = stream(plan.seed, 'ends')
    const around = this.#machineWorld()
    const copies = plan.faults.filter((fault) => fault.kind === 'clone').length
    const machines = Array.from({ length: plan.nodes + copies }, (_, index) => {
      const random = stream(plan.seed, `clock/${index}`)
      const rate = plan.drift === 0 ? 1 : 1 + random.between(-plan.drift, plan.drift)
      const offset = Math.floor(random.unit() * clockOffsetMs)
      const installed = { version: plan.versions?.[index] ?? 1, release: releaseOf(plan, index) }
      return new Machine(index, new Disk(plan.crypto === 'real'), { rate, offset }, installed, around)
    })
    this.machines = machines
    this.#bootstrap = bootstrapOf(plan)
    this.accessOperator = new AccessOperator(keys, {
      plan,
      timeline: this.timeline,
      machines,
      isLeaving: ({ index }) => this.operator.leaving.has(index),
      restart: (machine) => this.powerOff(machine, 'orderly', upgradeMs),
    })
    this.liars = new Liars({ plan, timeline: this.timeline, machines, accessOperator: this.accessOperator })
    this.strangers = new Strangers(plan, this.timeline, machines.length, {
      token: this.accessOperator.token,
      bootstrap: this.#bootstrap,
      network: () => this.network,
      broke: (machine, error) => this.#watch.broke(machine, error),
    })
    this.network = new SimulatedNetwork(plan, this.timeline, [...machines, ...this.strangers.endpoints], {
      ...overheard(machines, this.strangers, this.liars, this.#watch),
      hasChoice: (a, b) => this.k3s.hasChoice(a, b) && !this.#needEachOther(a, b),
    })
    this.k3s = new K3sSite({
      timeline: this.timeline,
      random: stream(plan.seed, 'k3s'),
      startMs: plan.k3s.startMs,
      promoteMs,
      powered: (index) => machines[index]?.hasPower ?? false,
      // The agents make the overlay: without it k3s runs, but reaches nobody.
      reaches: (a, b) =>
        this.network.reaches(a, b) && overlayPasses(machines[a] as Machine, machines[b] as Machine),
      hangs: (index) => this.#has('k3s hangs', index) || this.systems.breaksK3s(index),
      addressOf: (index) => this.#addressOf(index),
      backup: (index, id) =>
        this.disasters.backups.list(machines[index] as Machine).find((one) => one.id === id)?.backup.snapshot,
      restores: (source) => this.disasters.restores(source),
      tell: (event) => this.#watch.k3s(event),
    })
    this.systems = new Systems({
      timeline: this.timeline,
      random: stream(plan.seed, 'systems'),
      machines: () => this.machines,
      reaches: (a, b) => this.network.reaches(a, b),
      isWell: (index) => this.k3s.observe(index).ready,
      restart: (machine, why, downMs) => this.powerOff(machine, why, downMs),
      tell: (event) => this.#watch.system(event),
    })
    this.releaser = new Releaser(keys, this.timeline, this.systems)
    this.#mishaps = new Mishaps(this)
    this.#driver = new Driver(this.k3s, {
      timeline: this.timeline,
      random: stream(plan.seed, 'k3s/answers'),
      trouble: (index) => this.#k3sTrouble(index),
      isUnseen: (index) => this.#has('k3s unseen', index),
      isMissing: (index) => this.#has('k3s missing', index),
      stepping: (machine, step) => this.#watch.stepping(machine, step),
      wallClocks: this.wallClocks,
    })
    for (const [index, at] of plan.boots.entries())
      this.timeline.at(at, () => this.boot(machines[index] as Machine))
    for (const fault of plan.faults) {
      this.#mishaps.foresee(fault)
      this.timeline.at(fault.at, () => this.#happen(fault))
    }
  }

  /** Ends all faults of these machines and between them, and switches them on. The rest stays as it is. */
  heal(core: readonly number[]): void {
    this.#healed = true
    this.network.heal(core)
    const version = Math.max(...core.map((index) => this.machines[index]?.version ?? 1))
    for (const index of core) {
      this.#mishaps.spells.end(index)
      this.liars.end(index)
      const machine = this.machines[index] as Machine
      machine.heal()
      this.boot(machine)
      if (machine.version !== version) this.#mishaps.upgrade(machine, version, upgradeMs)
      this.#mishaps.renew(machine, upgradeMs)
    }
    this.#watch.healed(core)
  }

  /** From now on this machine has this trouble, for good. */
  ail(machine: Machine, trouble: Trouble): void {
    this.#mishaps.spells.begin(trouble, machine.index, Number.POSITIVE_INFINITY)
  }

  /** The machine is installed again, and comes back as a new node. */
  reinstall(machine: Machine, downMs: number): void {
    this.#mishaps.happen(machine, { kind: 'wipe', at: this.timeline.now, forMs: downMs, node: machine.index })
  }

  /** The bootstrap setting in the configuration of this machine. */
  bootstrapOf(index: number): BootstrapSetting {
    const { expect } = unlikenessOf(this.plan, index) ?? {}
    return expect === undefined ? this.#bootstrap : { mode: 'expect', expect }
  }

  /** Power on. */
  boot(machine: Machine): void {
    if (machine.isOn || this.disasters.dead.has(machine.index)) return
    const hangsMs = machine.hasPower ? 0 : this.systems.start(machine)
    if (hangsMs > 0) return this.bootAfter(machine, hangsMs)
    const { plan } = this
    const hardware = hardwareOf(machine.index, machine.board)
    const found = machine.disk.open()
    let document = found.document
    const chartered =
      document !== undefined && (document.values.plan !== undefined || document.chain.length > 0)
    const decision = document === undefined ? undefined : decideIdentity(document.birth, hardware, chartered)
    if (document === undefined || decision?.kind === 're-key') {
      // The disk may hold k3s data of the old key, which need a person.
      if (document !== undefined) this.damaged.add(machine.index)
      if (machine.boots > 0 || found.lost || decision !== undefined) machine.life += 1
      document = machine.disk.create(makeIdentity(plan, machine.index, machine.life), hardware)
      machine.token = this.accessOperator.token
    }
    if (decision?.kind === 'keep' && decision.rewriteBirth) machine.disk.adoptBirth(hardware)
    const { identity } = document
    machine.boots += 1
    if (!this.identities.has(identity.id)) this.identities.set(identity.id, machine.index)
    this.#watch.booting(machine)
    try {
      const { release } = machine
      const make: CoreFactory =
        release === 'current' ? this.#makeCore : (init) => new previousCore.ClusterNode(init)
      const core = make(
        initOf(machine, document, {
          plan,
          ...(plan.admission === 'voucher' ? { pass: this.accessOperator.passFor(identity.id) } : {}),
          bootstrap: this.bootstrapOf(machine.index),
          clock: dateOn(plan, machine.index, this.timeline.now),
          quarantine: decision?.kind === 'quarantine' ? decision.reason : undefined,
        }),
        machine.index,
      )
      this.network.starting(machine.index)
      machine.powerOn(identity, core)
    } catch (error) {
      return this.#broke(machine, error)
    }
    this.#watch.booted(machine)
    if (!machine.isOn) return
    machine.push({
      kind: 'machine-changed',
      endpoints: [`/ip4/10.77.${machine.index >> 8}.${machine.index & 255}/tcp/7946`],
      localNetworks: ['10.77.0.0/16'],
      linkUp: true,
    })
    this.network.started(machine.index)
    this.#driver.watch(machine)
  }

  /** Power off, or only the agent ends and k3s runs on. `downMs`: when it starts again; undefined: never. */
  powerOff(machine: Machine, why: string, downMs: number | undefined): void {
    if (!machine.hasPower) return
    const isAgentOnly = machine.isOn && downMs !== undefined && isOfAgent(why) && this.#ends.unit() < 0.5
    if (machine.isOn) {
      this.#watch.stopping(machine, why)
      this.#driver.stopped(machine)
      this.network.stopped(machine.index, why === 'orderly')
    }
    if (!isAgentOnly) this.k3s.powerOff(machine.index)
    machine.powerOff(isAgentOnly)
    machine.boots += 1
    if (downMs !== undefined) this.bootAfter(machine, downMs)
  }

  /** Power on after a while, unless the machine was started in between. */
  bootAfter(machine: Machine, downMs: number): void {
    const { boots } = machine
    this.timeline.after(downMs, () => {
      if (machine.boots === boots) this.boot(machine)
    })
  }

  #machineWorld(): MachineWorld {
    return {
      timeline: this.timeline,
      writeMs: (machine) => this.#writeMs(machine.index),
      cutPower: (machine, why, downMs) => this.powerOff(machine, why, downMs),
      willPersist: (machine, writes) => this.#watch.persisting(machine, writes),
      diskFull: (machine) => this.#watch.diskFull(machine),
      persisted: (machine, writes) => this.#watch.persisted(machine, writes),
      carryOut: (machine, effect) => this.#carryOut(machine, effect),
      settled: (machine) => this.#watch.settled(machine),
      broke: (machine, error) => this.#broke(machine, error),
    }
  }

  #broke(machine: Machine, error: unknown): void {
    this.#watch.broke(machine, error)
    this.powerOff(machine, 'the core threw', 1_000)
  }

  #writeMs(index: number): number | undefined {
    if (this.#has('full disk', index)) return undefined
    const slow = this.#mishaps.spells.now('slow disk', index, this.timeline.now)
    if (slow !== undefined) return slow
    const [low, high] = this.plan.disk.syncMs
    return high === 0 ? 0 : this.#diskRandom.between(low, high)
  }

  #carryOut(machine: Machine, effect: Exclude<Effect, { kind: 'persist' }>): void {
    this.#watch.effect(machine, effect)
    switch (effect.kind) {
      case 'send':
        if (!this.liars.send(machine, effect.to, effect.message, this.network))
          this.network.send(machine.index, effect.to, effect.message)
        return
      case 'keep-peers':
        return this.network.keep(
          machine.index,
          effect.peers.map((peer) => peer.id),
        )
      case 'cut-off':
        return this.network.cutOff(machine.index, effect.peer)
      case 'door':
        this.accessOperator.enforced(effect.door.banned)
        return this.network.change(machine.index, effect)
      case 'secrets':
        return this.network.change(machine.index, effect)
      case 'overlay': {
        const { device, address4, address6, mtu } = effect.intent
        const { core } = machine
        const state = { up: true, device, address4, address6, mtu, detail: '', peers: [] }
        return this.timeline.after(overlayMs, () => {
          if (machine.core !== core) return
          machine.overlay = effect.intent
          machine.push({ kind: 'overlay-observed', state })
        })
      }
      case 'k3s':
        return this.#driver.step(machine, effect.step)
      case 'identity':
        return this.#endQuarantine(machine, effect.verdict)
      case 'answer':
        this.accessOperator.answered(effect.requestId, effect.answer.accepted)
        this.releaser.answered(machine, effect.requestId, effect.answer.accepted)
        return this.operator.answered(machine, effect.requestId, effect.answer.accepted)
      case 'system':
        return this.systems.want(machine, effect.intent)
      case 'pace':
      case 'event':
    }
  }

  #k3sTrouble(index: number): { readonly failure: number; readonly lostReply: number } {
    const { failure, lostReply } = this.#healed ? { failure: 0, lostReply: 0 } : this.plan.k3s
    const [fails, loses] = [this.#has('k3s fails', index), this.#has('k3s loses replies', index)]
    return { failure: fails ? 1 : failure, lostReply: loses ? 1 : lostReply }
  }

  #endQuarantine(machine: Machine, verdict: 'keep' | 're-key'): void {
    if (verdict === 'keep') {
      machine.disk.adoptBirth(hardwareOf(machine.index, machine.board))
      const id = machine.identity?.id
      const holders = this.machines.filter((one) => one.disk.document?.identity.id === id)
      // The original may still vote as well, and either machine may then wait for a person.
      if (id !== undefined && holders.length > 1) {
        this.countAmnesia(id)
        for (const one of holders) this.damaged.add(one.index)
      }
      return machine.push({ kind: 'identity-kept' })
    }
    this.damaged.add(machine.index)
    this.k3s.run(machine.index, { kind: 'stop' })
    this.powerOff(machine, 'a clone starts anew', undefined)
    machine.disk.wipe()
    this.bootAfter(machine, 1_000)
  }

  /** Voters need each other, and a node without a plan needs the answers of the voters. */
  #needEachOther(...indices: readonly number[]): boolean {
    if (indices.some((index) => this.machines[index]?.core?.generation === -1)) return true
    return indices.every((index) => {
      const { core, identity } = this.machines[index] as Machine
      return core?.glance().chain.newest?.plan.header.voters.includes(identity?.id ?? '') === true
    })
  }

  #addressOf(index: number): string {
    const machine = this.machines[index]
    const plan = machine?.core?.glance().chain.newest?.plan
    if (plan === undefined || machine?.identity === undefined) return `host${index}`
    return assignmentOf(plan.body, machine.identity.id)?.address4 ?? `host${index}`
  }

  // Faults

  #happen(fault: Fault): void {
    if (this.#healed && fault.kind !== 'order' && fault.kind !== 'roll-out') return
    if ('from' in fault) this.network.strike(fault)
    else {
      const machine = this.machines[fault.node]
      if (machine === undefined || fault.node >= this.plan.nodes) return
      this.#mishaps.happen(machine, fault)
    }
    this.#watch.fault(fault)
  }

  /** This identity may vote twice, once more. */
  countAmnesia(id: NodeId): void {
    this.amnesiacs.set(id, (this.amnesiacs.get(id) ?? 0) + 1)
  }

  #has(trouble: Trouble, index: number): boolean {
    return this.#mishaps.spells.now(trouble, index, this.timeline.now) !== undefined
  }
}
