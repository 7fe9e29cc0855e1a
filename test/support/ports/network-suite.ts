import assert from 'node:assert/strict'
import type { Message } from '../../../src/core/model/message.ts'
import type { AccessList, Network, NetworkEvent } from '../../../src/core/ports.ts'
import type { PortCase } from './port-case.ts'

/** Creates the networks of one case. All are on one link, where members discover each other. */
export interface NetworkHarness {
  /**
   * The same `node` gives the same identity. `secrets` are made with `secretNamed`, the current one first. The network is
   * not started.
   */
  make(node: number, secrets: readonly Uint8Array[]): Promise<Network>
  /** How long an event may take. Default 15 s. */
  readonly patienceMs?: number
}

/** A secret for these tests. One without a hyphen in its name founded a network; `one-2` is a later secret of `one`. */
export function secretNamed(name: string): Uint8Array {
  const secret = new Uint8Array(32)
  new TextEncoder().encodeInto(name, secret)
  return secret
}

type EventOf<K extends NetworkEvent['kind']> = Extract<NetworkEvent, { readonly kind: K }>

/** A started network and all events that it has reported. */
class Witness {
  readonly network: Network
  readonly events: NetworkEvent[] = []
  /** Called during the delivery of each event. */
  onEvent: (event: NetworkEvent) => void = () => undefined
  readonly #patienceMs: number
  #wake: () => void = () => undefined

  constructor(network: Network, patienceMs: number) {
    this.network = network
    this.#patienceMs = patienceMs
  }

  async start(): Promise<void> {
    await this.network.start((event) => {
      this.events.push(event)
      this.#wake()
      this.onEvent(event)
    })
  }

  of<K extends NetworkEvent['kind']>(kind: K): EventOf<K>[] {
    return this.events.filter((event): event is EventOf<K> => event.kind === kind)
  }

  /** Waits for the `count`-th event of a kind. If it does not come, the error lists the events that came. */
  async until<K extends NetworkEvent['kind']>(kind: K, count = 1): Promise<EventOf<K>> {
    const deadline = performance.now() + this.#patienceMs
    for (;;) {
      const found = this.of(kind)[count - 1]
      if (found !== undefined) return found
      const leftMs = deadline - performance.now()
      assert.ok(
        leftMs > 0,
        `no ${kind} (${count}); told: ${this.events.map((event) => event.kind).join(', ')}`,
      )
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, leftMs)
        this.#wake = () => {
          clearTimeout(timer)
          resolve()
        }
      })
    }
  }
}

const ping = (nonce: number): Message => ({ kind: 'ping', nonce, claims: [] })
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Runs a test with the started members 0 and 1, which are connected. Then stops all networks. */
async function withPair(
  harness: NetworkHarness,
  run: (
    a: Witness,
    b: Witness,
    open: (node: number, ...secrets: readonly string[]) => Promise<Witness>,
  ) => Promise<void>,
): Promise<void> {
  const opened: Witness[] = []
  const open = async (node: number, ...secrets: readonly string[]): Promise<Witness> => {
    const network = await harness.make(node, secrets.map(secretNamed))
    const witness = new Witness(network, harness.patienceMs ?? 15_000)
    opened.push(witness)
    await witness.start()
    return witness
  }
  try {
    const [a, b] = [await open(0, 'one'), await open(1, 'one')]
    await Promise.all([a.until('peer-up'), b.until('peer-up')])
    await run(a, b, open)
  } finally {
    await Promise.all(opened.map(({ network }) => network.stop()))
  }
}

/** Everything that port `Network` promises, for all implementations. */
export const networkSuite: readonly PortCase<NetworkHarness>[] = [
  {
    name: 'is named by its identity',
    async run({ make }) {
      const selves = [0, 0, 1].map(async (node) => (await make(node, [secretNamed('one')])).self)
      const [first, again, other] = await Promise.all(selves)
      assert.equal(first, again)
      assert.notEqual(first, other)
    },
  },
  {
    name: 'describes the machine first and tells each peer once',
    run: (harness) =>
      withPair(harness, async (a, b) => {
        assert.equal(a.events[0]?.kind, 'machine-changed')
        assert.ok(a.events.findIndex(isFound) < a.events.findIndex(isUp), 'found before it is up')
        assert.deepEqual([a.of('peer-up').length, b.of('peer-up').length], [1, 1])
        assert.equal(a.of('peer-up')[0]?.peer, b.network.self)
        assert.deepEqual([...a.of('peer-down'), ...b.of('peer-down')], [])
      }),
  },
  {
    name: 'carries messages whole and in order, both ways',
    run: (harness) =>
      withPair(harness, async (a, b) => {
        for (let nonce = 0; nonce < 100; nonce++) {
          a.network.send(b.network.self, ping(nonce))
          b.network.send(a.network.self, ping(1_000 + nonce))
        }
        await Promise.all([a.until('message', 100), b.until('message', 100)])
        for (const [at, first, from] of [
          [b, 0, a.network.self],
          [a, 1_000, b.network.self],
        ] as const) {
          const wanted = Array.from({ length: 100 }, (_, i) => ({
            kind: 'message',
            from,
            message: ping(first + i),
          }))
          assert.deepEqual(at.of('message'), wanted)
        }
      }),
  },
  {
    name: 'never tells an event from within a call',
    run: (harness) =>
      withPair(harness, async (a, b) => {
        let calling = true
        let faults = 0
        a.onEvent = () => void (calling && faults++)
        a.network.send(b.network.self, ping(1))
        a.network.keepPeers([{ id: b.network.self, endpoints: [] }])
        a.network.cutOff(b.network.self, 'Garbage', 'a test')
        calling = false
        await a.until('peer-down')
        assert.equal(faults, 0)
      }),
  },
  {
    name: 'answers from within an event, and goes on after a consumer that throws',
    run: (harness) =>
      withPair(harness, async (a, b) => {
        b.onEvent = (event) => {
          if (event.kind !== 'message') return
          b.network.send(event.from, { kind: 'nack', nonce: 7 })
          throw new Error('a fault of the consumer')
        }
        a.network.send(b.network.self, ping(1))
        a.network.send(b.network.self, ping(2))
        await a.until('message', 2)
        assert.equal(b.of('message').length, 2)
      }),
  },
  {
    name: 'neither throws nor tells anything for a message to itself or to nobody',
    run: (harness) =>
      withPair(harness, async (a) => {
        const stranger = (await harness.make(9, [secretNamed('one')])).self
        const before = a.events.length
        a.network.send(a.network.self, ping(1))
        a.network.send(stranger, ping(1))
        await pause(100)
        assert.deepEqual(
          a.events.slice(before).filter(({ kind }) => kind === 'message'),
          [],
        )
      }),
  },
  {
    name: 'cuts off on both ends, says why, and keeps the peer out',
    run: (harness) =>
      withPair(harness, async (a, b) => {
        a.network.cutOff(b.network.self, 'Flood', 'too eager')
        assert.match((await a.until('peer-down')).reason, /Flood.*too eager/)
        await b.until('peer-down')
        await pause(1_500)
        assert.equal(a.of('peer-up').length, 1)
        assert.equal(a.network.peers().find(({ id }) => id === b.network.self)?.connected, false)
      }),
  },
  {
    name: 'turns a stranger away by name',
    run: (harness) =>
      withPair(harness, async (a, b, open) => {
        // All may run on one host. While a member has a link from there, a peer that hangs up is no stranger.
        await b.network.stop()
        await a.until('peer-down')
        const stranger = await open(2, 'other')
        stranger.network.keepPeers([{ id: a.network.self, endpoints: endpointsOf(a) }])
        assert.equal((await stranger.until('peer-refused')).code, 'ForeignNetwork')
        assert.equal((await a.until('peer-refused')).code, 'ForeignNetwork')
        assert.deepEqual(stranger.of('peer-up'), [])
        assert.equal(a.of('peer-up').length, 1)
      }),
  },
  {
    name: 'tells when a peer goes and when it is back, and lists it all the time',
    run: (harness) =>
      withPair(harness, async (a, b, open) => {
        a.network.keepPeers([{ id: b.network.self, endpoints: [] }])
        const line = () => a.network.peers().find(({ id }) => id === b.network.self)
        assert.equal(line()?.connected, true)
        await b.network.stop()
        const { reason } = await a.until('peer-down')
        assert.notEqual(reason, '')
        assert.equal(line()?.connected, false)
        assert.notEqual(line()?.lastError, '')
        await open(1, 'one')
        await a.until('peer-up', 2)
        assert.equal(line()?.connected, true)
      }),
  },
  {
    name: 'disconnects a banned peer and refuses it, whichever side dials, until the access list changes',
    run: (harness) =>
      withPair(harness, async (a, b) => {
        const accessList: AccessList = { banned: [b.network.self], members: [a.network.self] }
        a.network.setDoor(accessList)
        assert.match((await a.until('peer-down')).reason, /banned by the operator/)
        await b.until('peer-down')
        a.network.keepPeers([{ id: b.network.self, endpoints: endpointsOf(b) }])
        b.network.keepPeers([{ id: a.network.self, endpoints: endpointsOf(a) }])
        a.network.setDoor({ ...accessList })
        const refused = await b.until('peer-refused')
        assert.equal(refused.code, 'Banned')
        assert.match(refused.detail, /banned by the operator/)
        await pause(1_500)
        assert.equal(a.of('peer-up').length, 1)
        assert.ok(a.of('peer-refused').length <= 1, 'it knocks for years, and is reported once')
        a.network.setDoor({ banned: [], members: [] })
        await a.until('peer-up', 2)
      }),
  },
  {
    name: 'goes on under a new secret, and lets members in with the previous one, but no other peer',
    run: (harness) =>
      withPair(harness, async (a, b, open) => {
        a.network.setDoor({ banned: [], members: [a.network.self, b.network.self].toSorted() })
        a.network.setSecrets(['one-2', 'one'].map(secretNamed))
        const late = await open(2, 'one')
        late.network.keepPeers([{ id: a.network.self, endpoints: endpointsOf(a) }])
        const refused = await late.until('peer-refused')
        assert.deepEqual([refused.code, refused.peer], ['TokenRotated', a.network.self])
        assert.match(refused.detail, /old one/)
        const newcomer = await open(3, 'one-2')
        assert.equal((await newcomer.until('peer-up')).peer, a.network.self)
        assert.deepEqual([a.of('peer-down'), b.of('peer-down')], [[], []])
        // It was off while the secret changed.
        await b.network.stop()
        await a.until('peer-down')
        const again = await open(1, 'one')
        await again.until('peer-up')
        a.network.send(again.network.self, ping(7))
        assert.deepEqual((await again.until('message')).message, ping(7))
      }),
  },
  {
    name: 'ends the links of those who are no members when their secret is rotated',
    run: (harness) =>
      withPair(harness, async (a, b) => {
        a.network.setDoor({ banned: [], members: [a.network.self] })
        a.network.setSecrets(['one-2', 'one'].map(secretNamed))
        assert.match((await a.until('peer-down')).reason, /old one/)
        b.network.setSecrets(['one-2', 'one'].map(secretNamed))
        await a.until('peer-up', 2)
      }),
  },
  {
    name: 'lets a member in that missed two new secrets, and nobody once its secret was dropped',
    run: (harness) =>
      withPair(harness, async (a, b, open) => {
        await b.network.stop()
        a.network.setDoor({ banned: [], members: [a.network.self, b.network.self].toSorted() })
        a.network.setSecrets(['one-3', 'one-2', 'one'].map(secretNamed))
        const again = await open(1, 'one')
        await again.until('peer-up')
        await again.network.stop()
        await a.until('peer-down', 2)
        a.network.setSecrets(['one-3', 'one-2'].map(secretNamed))
        const late = await open(1, 'one')
        late.network.keepPeers([{ id: a.network.self, endpoints: endpointsOf(a) }])
        assert.equal((await late.until('peer-refused')).code, 'TokenRotated')
        assert.deepEqual(late.of('peer-up'), [])
      }),
  },
  {
    name: 'tells nothing after it was stopped',
    run: (harness) =>
      withPair(harness, async (a, b) => {
        await a.network.stop()
        const told = a.events.length
        b.network.send(a.network.self, ping(1))
        await b.until('peer-down')
        await pause(100)
        assert.equal(a.events.length, told)
      }),
  },
]

function endpointsOf({ events }: Witness): readonly string[] {
  return events.find((event) => event.kind === 'machine-changed')?.endpoints ?? []
}

function isFound(event: NetworkEvent): boolean {
  return event.kind === 'peer-found'
}

function isUp(event: NetworkEvent): boolean {
  return event.kind === 'peer-up'
}
