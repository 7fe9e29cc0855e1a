// One of the two hosts in chunks.ts: `chunks-host.ts INDEX`. It answers each JSON line with another.
import { createReadStream, createWriteStream } from 'node:fs'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { createNetwork } from '../../src/adapters/libp2p/index.ts'
import { ChunkFetcher } from '../../src/agent/chunk-fetcher.ts'
import { fileChunkBytes, indexOf } from '../../src/system/chunk-index.ts'
import { readPart } from '../../src/system/files.ts'
import { sha256 } from '../../src/system/sha256.ts'
import { settleHeap } from '../../src/system/small-heap.ts'
import { realTime } from '../../src/system/time.ts'
import { secretNamed } from '../../test/support/ports/network-suite.ts'
import { keysOf } from '../../test/adapters/libp2p/keys.ts'

// As in `muster agent`.
settleHeap()
const quiet = { debug: () => undefined, info: () => undefined, warn: () => undefined }
const index = Number(process.argv[2])
const networks = await Promise.all(
  [0, 1].map((node) =>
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
const [network, peer] = [networks[index]!, networks[1 - index]!.self]
const served = new Map<string, () => Promise<Uint8Array>>()
network.chunks.serve(async (chunk) => served.get(chunk)?.())
network.site.serve(async (request) => request)
network.setDoor({ banned: [], members: networks.map(({ self }) => self).toSorted() })
await network.start(() => undefined)
while (!network.peers().some(({ connected }) => connected)) await sleep(50)

for await (const line of createInterface({ input: process.stdin })) {
  const { path, id } = JSON.parse(line) as { readonly path: string; readonly id?: string }
  console.log(JSON.stringify(id === undefined ? { id: await serveFile(path) } : await fetchFile(id, path)))
}
process.exit(0)

/** Serves a file as a node serves a backup, by an index of its chunks. Returns the id of the index. */
async function serveFile(path: string): Promise<string> {
  const chunks: string[] = []
  for await (const bytes of createReadStream(path, {
    highWaterMark: fileChunkBytes,
  }) as AsyncIterable<Buffer>) {
    const [id, offset] = [sha256(bytes), chunks.length * fileChunkBytes]
    chunks.push(id)
    served.set(id, () => readPart(path, offset, fileChunkBytes))
  }
  const list = indexOf(chunks)
  served.set(sha256(list), async () => list)
  return sha256(list)
}

/** Also reports the slowest request, of two round trips, on the connection that the transfer shares with gossip. */
async function fetchFile(id: string, path: string): Promise<{ readonly linkMs: number }> {
  const fetcher = new ChunkFetcher(
    { chunks: network.chunks, sources: () => [peer], time: realTime },
    'stored',
  )
  let linkMs = 0
  const asking = setInterval(() => {
    const askedAt = performance.now()
    void network.site
      .request(peer, Buffer.from('ping'), AbortSignal.timeout(10_000))
      .then(() => (linkMs = Math.max(linkMs, performance.now() - askedAt)))
  }, 500)
  await pipeline(
    fetcher.file(id, new AbortController().signal, (detail) => new Error(detail)),
    createWriteStream(path, { flush: true, highWaterMark: 2 ** 21 }),
  )
  clearInterval(asking)
  return { linkMs }
}
