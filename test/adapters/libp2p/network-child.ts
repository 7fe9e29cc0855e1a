// A program for tests: one real host. Prints its events as JSON lines and takes commands as JSON lines.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { createInterface } from 'node:readline'
import { createNetwork } from '../../../src/adapters/libp2p/index.ts'
import { isStreamFault } from '../../../src/adapters/libp2p/index.ts'
import type { NetworkInit } from '../../../src/adapters/libp2p/index.ts'
import type { Message } from '../../../src/core/model/message.ts'
import type { RelayAddress } from '../../../src/core/model/relay.ts'
import type { AccessList, PeerAddress, RefusalCode } from '../../../src/core/ports.ts'
import { secretNamed } from '../../support/ports/network-suite.ts'
import { keysOf, relayKeyNamed } from './keys.ts'

/** What a test says to a host. */
export type Command =
  | { readonly do: 'send'; readonly to: string; readonly message: Message; readonly times?: number }
  | { readonly do: 'send-bulk'; readonly to: string; readonly messages: number; readonly idCount: number }
  | { readonly do: 'keep'; readonly peers: readonly PeerAddress[] }
  | { readonly do: 'cut-off'; readonly peer: string; readonly code: RefusalCode }
  | { readonly do: 'door'; readonly door: AccessList }
  | { readonly do: 'secrets'; readonly secrets: readonly string[] }
  | { readonly do: 'pace'; readonly pace: 'forming' | 'settled' }
  | { readonly do: 'peers' }
  | { readonly do: 'map'; readonly endpoints: readonly string[] }
  | { readonly do: 'found'; readonly address: string }
  | { readonly do: 'add-relay'; readonly relay: RelayAddress }
  | { readonly do: 'ask-site'; readonly peer: string }
  | { readonly do: 'memory' }
  | { readonly do: 'stop' }

/** Keys and the like, as text that fits a command line. */
export interface ChildInit extends Omit<NetworkInit, 'identitySeed' | 'secrets' | 'keysOf' | 'relaying'> {
  readonly node: number
  /** Name of the present secret. */
  readonly token: string
  /** Names of former ones. */
  readonly former?: readonly string[]
  /** Another admission key under the same Noise prologue. */
  readonly admission?: string
  readonly relays?: readonly RelayAddress[]
  /** What it relays for each sender. Default: plenty. */
  readonly relayBytesPerSecond?: number
  /** What the core says before the start. */
  readonly pace?: 'forming' | 'settled'
}

const say = (line: object): void => console.log(JSON.stringify(line))
const debug = process.env['MUSTER_TEST_DEBUG'] !== undefined
const log = (fields: object, message: string): void => {
  if (debug) console.error(message, JSON.stringify(fields))
}

process.on('uncaughtException', (error) => {
  say({ uncaught: String(error.stack) })
  if (!isStreamFault(error)) process.exit(1)
})

const {
  node,
  token,
  former = [],
  admission,
  pace,
  relays = [],
  relayBytesPerSecond = 100e6,
  ...rest
} = JSON.parse(process.argv[2] ?? '{}') as ChildInit
const network = await createNetwork(
  { logger: { debug: log, info: log, warn: log } },
  {
    ...rest,
    identitySeed: new Uint8Array(32).fill(node + 1),
    secrets: [token, ...former].map(secretNamed),
    relaying: {
      relayKey: relayKeyNamed(token),
      relays,
      environment: {},
      bytesPerSecond: relayBytesPerSecond,
    },
    keysOf: (secret) => keysOf(secret, admission),
  },
)
if (pace !== undefined) network.setPace(pace)
network.site.serve(async () => new Uint8Array(300_000))
try {
  let received = 0
  await network.start((event) => {
    if (event.kind === 'message' && ++received > 1_000) return
    say({ atMs: Math.round(performance.now()), ...event })
  })
} catch (error) {
  say({ failed: (error as { readonly code?: string }).code ?? String(error) })
  process.exit(1)
}
say({ ready: network.self })
// A test that dies leaves no hosts behind.
createInterface({ input: process.stdin })
  .on('line', obey)
  .on('close', () => process.exit(0))

function obey(line: string): void {
  const command = JSON.parse(line) as Command
  switch (command.do) {
    case 'send':
      for (let i = 0; i < (command.times ?? 1); i++) network.send(command.to, command.message)
      break
    case 'send-bulk': {
      const ids = Array.from({ length: command.idCount }, () => network.self)
      for (let i = 0; i < command.messages; i++) network.send(command.to, { kind: 'records-request', ids })
      break
    }
    case 'keep':
      network.keepPeers(command.peers)
      break
    case 'cut-off':
      network.cutOff(command.peer, command.code, 'the test said so')
      break
    case 'door':
      network.setDoor(command.door)
      break
    case 'secrets':
      network.setSecrets(command.secrets.map(secretNamed))
      break
    case 'pace':
      network.setPace(command.pace)
      break
    case 'peers':
      say({ peers: network.peers(), nextCallInMs: network.nextCallInMs(), reach: network.reach() })
      break
    case 'ask-site':
      void network.site
        .request(command.peer, Uint8Array.of(1), AbortSignal.timeout(60_000))
        .then((response) => say({ site: typeof response === 'string' ? response : response.byteLength }))
      break
    case 'map':
      network.setMappedAddresses(command.endpoints)
      break
    case 'found':
      network.addFoundPeer(command.address)
      break
    case 'add-relay':
      network.addRelay(command.relay)
      break
    case 'memory': {
      // Only what is kept: the resident size also has garbage, whose amount depends on the load.
      setFlagsFromString('--expose-gc')
      for (let round = 0; round < 2; round++) runInNewContext('gc()')
      const { heapUsed, external } = process.memoryUsage()
      say({ keptMiB: (heapUsed + external) / 1_048_576 })
      break
    }
    case 'stop':
      void network.stop().then(() => {
        say({ stopped: true })
        process.exit(0)
      })
  }
}
