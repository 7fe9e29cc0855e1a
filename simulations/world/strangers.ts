import type { Crypto } from '../../src/core/model/crypto.ts'
import type { Effect } from '../../src/core/effect.ts'
import { presentedTicket, writeTicket } from '../../src/core/model/access.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { MemberRecord, SignedRecord } from '../../src/core/model/member.ts'
import type { Message } from '../../src/core/model/message.ts'
import type { BootstrapSetting } from '../../src/core/model/spec.ts'
import { ClusterNode } from '../../src/core/node.ts'
import { stream } from '../kernel/streams.ts'
import type { Timeline } from '../kernel/timeline.ts'
import type { Plan } from '../plan/plan.ts'
import { Disk } from './disk.ts'
import type { Endpoint } from './endpoint.ts'
import { hardwareOf } from './hardware.ts'
import { makeIdentity } from './identity.ts'
import { initOf } from './init.ts'
import { Liar } from './liar.ts'
import type { MachineWorld, SiteToken } from './machine.ts'
import { Machine } from './machine.ts'
import type { SimulatedNetwork } from './network.ts'

type Stranger = NonNullable<Plan['strangers']>[number]

/** What strangers know and have: the token, and how the machines of the site found a cluster. */
interface Loot {
  readonly token: SiteToken
  readonly bootstrap: BootstrapSetting
  readonly network: () => SimulatedNetwork
  readonly broke: (machine: Machine, error: unknown) => void
}

/** A machine of others, and what it does to the network. */
interface Intruder {
  readonly machine: Machine
  readonly endpoint: Endpoint
  liar: Liar | undefined
  /** The pass of a machine of the site, as its record shows it. */
  borrowed: MemberRecord['specKeys']
  /** Its own record with a false pass, by the one that its core signed. */
  readonly disguises: WeakMap<MemberRecord, SignedRecord>
}

/**
 * Machines that know the token and nothing else. Their cores are production cores that take every pass for genuine, so
 * that they let each other in, vote for each other and found clusters; what they send is twisted like the words of a
 * member that lies. They show passes that nobody signed, or those of others.
 */
export class Strangers {
  readonly #plan: Plan
  readonly #loot: Loot
  readonly #intruders: readonly Intruder[]
  readonly #first: number

  /** @param first number of the first one; the machines of the site have those before */
  constructor(plan: Plan, timeline: Timeline, first: number, loot: Loot) {
    this.#plan = plan
    this.#loot = loot
    this.#first = first
    this.#intruders = (plan.strangers ?? []).map((stranger, at) =>
      this.#intruder(stranger, first + at, timeline),
    )
    for (const [at, stranger] of (plan.strangers ?? []).entries())
      timeline.at(stranger.at, () => this.#start(this.#intruders[at] as Intruder, stranger))
  }

  /** Whether this is a key of one of them. */
  has(id: NodeId): boolean {
    return this.#intruders.some(({ machine }) => machine.identity?.id === id)
  }

  get endpoints(): readonly Endpoint[] {
    return this.#intruders.map(({ endpoint }) => endpoint)
  }

  /** The machine with this number, if it is one of them. */
  at(index: number): Machine | undefined {
    return this.#intruders[index - this.#first]?.machine
  }

  /** A message has reached this one. */
  hear(index: number, message: Message): void {
    const intruder = this.#intruders[index - this.#first]
    intruder?.liar?.hear(message)
    if (intruder === undefined || (message.kind !== 'hello' && message.kind !== 'gossip')) return
    const records = message.kind === 'hello' ? [message.record] : message.records
    const shown = records.find(
      ({ record }) => !this.has(record.nodeId) && presentedTicket(record) !== undefined,
    )
    const { pass, voucher } = shown?.record.specKeys ?? {}
    if (pass !== undefined) intruder.borrowed = { pass, ...(voucher === undefined ? {} : { voucher }) }
  }

  #intruder({ founds }: Stranger, index: number, timeline: Timeline): Intruder {
    const world: MachineWorld = {
      timeline,
      writeMs: () => 0,
      cutPower: () => undefined,
      willPersist: () => undefined,
      diskFull: () => undefined,
      persisted: () => undefined,
      settled: () => undefined,
      carryOut: (_, effect) => this.#carryOut(intruder, effect),
      broke: this.#loot.broke,
    }
    const release = { version: 1, release: 'current' } as const
    const machine = new Machine(
      index,
      new Disk(this.#plan.crypto === 'real'),
      { rate: 1, offset: 0 },
      release,
      world,
    )
    machine.token = this.#loot.token
    const endpoint: Endpoint = {
      index,
      version: 1,
      release: 'current',
      get id() {
        return machine.id
      },
      get boots() {
        return machine.boots
      },
      get secrets() {
        return machine.secrets
      },
      // Who wants to found a cluster does not listen to those who have one.
      push: (event) => {
        const isNews =
          event.kind === 'message' && ['plan-announce', 'plan-chain'].includes(event.message.kind)
        if (!founds || !isNews || this.has(event.from)) machine.push(event)
      },
    }
    const intruder: Intruder = {
      machine,
      endpoint,
      liar: undefined,
      borrowed: {},
      disguises: new WeakMap<MemberRecord, SignedRecord>(),
    }
    return intruder
  }

  #start(intruder: Intruder, { how, founds }: Stranger): void {
    const { machine } = intruder
    const { index } = machine
    const plan = this.#plan
    const { token, bootstrap, network } = this.#loot
    const identity = makeIdentity(plan, index, 0)
    const document = machine.disk.create(identity, hardwareOf(index))
    const random = stream(plan.seed, `stranger/${index}`)
    const kit = { self: identity.id, crypto: identity.crypto, operatorKey: token.operatorKey, random }
    intruder.liar = new Liar(kit, how)
    machine.boots += 1
    const signature = identity.crypto.sign('muster/record/1', { stranger: index })
    const pass = { nodeId: identity.id, serial: 1_000_000, signer: token.operatorKey, signature }
    const founders = plan.strangers?.filter((one) => one.founds).length ?? 0
    const init = initOf(machine, document, {
      plan,
      bootstrap: founds ? { mode: 'expect', expect: founders } : bootstrap,
      quarantine: undefined,
      pass: writeTicket({ pass, voucher: undefined }),
    })
    network().starting(index)
    machine.powerOn(identity, new ClusterNode({ ...init, crypto: gullible(identity.crypto) }))
    machine.push({
      kind: 'machine-changed',
      endpoints: [`/ip4/10.77.${index >> 8}.${index & 255}/tcp/7946`],
      localNetworks: ['10.77.0.0/16'],
      linkUp: true,
    })
    network().started(index)
  }

  #carryOut(intruder: Intruder, effect: Effect): void {
    const { machine, liar } = intruder
    const network = this.#loot.network()
    if (effect.kind === 'keep-peers')
      network.keep(
        machine.index,
        effect.peers.map(({ id }) => id),
      )
    if (effect.kind !== 'send' || liar === undefined) return
    const raw = liar.how === 'newer'
    for (const message of liar.twist(effect.to, this.#disguised(intruder, effect.message)))
      network.send(machine.index, effect.to, message, raw)
  }

  /** The message with the pass of another machine in its own record, once it has seen one. */
  #disguised(intruder: Intruder, message: Message): Message {
    if (intruder.borrowed['pass'] === undefined || intruder.machine.index % 2 === 0) return message
    if (message.kind === 'hello') return { ...message, record: this.#disguise(intruder, message.record) }
    if (message.kind !== 'gossip') return message
    return { ...message, records: message.records.map((signed) => this.#disguise(intruder, signed)) }
  }

  #disguise({ machine, borrowed, disguises }: Intruder, signed: SignedRecord): SignedRecord {
    const { identity } = machine
    if (identity === undefined || signed.record.nodeId !== identity.id) return signed
    const before = disguises.get(signed.record)
    if (before !== undefined) return before
    const record = { ...signed.record, specKeys: { ...signed.record.specKeys, ...borrowed } }
    const made = { record, signature: identity.crypto.sign('muster/record/1', record) }
    disguises.set(signed.record, made)
    return made
  }
}

const believes = (): boolean => true

/** The crypto of a core that takes every signature of an operator for genuine. */
function gullible(crypto: Crypto): Crypto {
  return { ...crypto, verifyOperator: believes }
}
