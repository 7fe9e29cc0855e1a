// One host of the measurement in chunks.ts: the overlay and the exchange of chunks in one process, as in an agent. Arguments:
// those of overlay-host.ts. At SIGUSR2, it begins to get chunks from the host before it, and says each second how many.
import { createHash } from 'node:crypto'
import { createNetwork } from '../../src/adapters/libp2p/index.ts'
import { secretNamed } from '../../src/testing/network-suite.ts'
import { keysOf } from '../../test/adapters/libp2p/keys.ts'

const quiet = { debug: () => undefined, info: () => undefined, warn: () => undefined }
const index = Number(/\d+$/.exec(process.argv[2] ?? '')?.[0])
const fetchesAtOnce = 16

const networks = await Promise.all(
  [0, 1, 2].map((node) =>
    createNetwork(
      { logger: quiet },
      {
        identitySeed: new Uint8Array(32).fill(node + 1),
        secrets: [secretNamed('one')],
        keysOf: (secret) => keysOf(secret),
        listenPort: 4_710,
        staticPeers: [],
        remembered: [],
        discovery: { mdns: false, beacon: true, dht: false },
        protocolVersion: 1,
        excludeDevices: ['muster0'],
      },
    ),
  ),
)
const network = networks[index]!
await network.start(() => undefined)
network.setDoor({ banned: [], members: networks.map(({ self }) => self).toSorted() })

const chunks = new Map(
  Array.from({ length: 64 }, (_, number) => {
    const bytes = createHash('shake256', { outputLength: 65_536 }).update(`chunk ${number}`).digest()
    return [createHash('sha256').update(bytes).digest('hex'), bytes] as const
  }),
)
network.chunks.serve(async (chunk) => chunks.get(chunk))

process.on('SIGUSR2', () => {
  const ids = [...chunks.keys()]
  const { signal } = new AbortController()
  let bytes = 0
  const get = async (next: number): Promise<void> => {
    const chunk = await network.chunks.fetch(networks[index - 1]!.self, ids[next % ids.length]!, signal)
    bytes += chunk.length
    return get(next + fetchesAtOnce)
  }
  for (let first = 0; first < fetchesAtOnce; first++) void get(first)
  setInterval(() => {
    process.stdout.write(`${JSON.stringify({ megabytesPerSecond: bytes / 1e6 })}\n`)
    bytes = 0
  }, 1_000)
})

// It ends with its input.
await import('../../test/adapters/tun/overlay-host.ts')
