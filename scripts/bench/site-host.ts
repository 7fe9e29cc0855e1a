// One side of scripts/bench/site.ts: `node SOCKET` or `others SOCKET`. It responds to each line on stdin with one on stdout.
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { identityFromSeed } from '../../src/adapters/crypto/identity.ts'
import { createNetwork } from '../../src/adapters/libp2p/index.ts'
import type { ApiComponents, ApiInit } from '../../src/agent/api/server.ts'
import { ApiServer } from '../../src/agent/api/server.ts'
import type { Entry } from '../../src/agent/events/entry.ts'
import { runOf } from '../../src/agent/events/recorder.ts'
import { SiteObserver } from '../../src/agent/site/observer.ts'
import { Scrubber } from '../../src/agent/site/scrub.ts'
import { readUsage } from '../../src/agent/site/usage.ts'
import { nodeStatus } from '../../src/agent/status.ts'
import { MusterClient } from '../../src/client/client.ts'
import type { NodeView } from '../../src/core/node.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import { secretNamed } from '../../src/testing/network-suite.ts'
import { keysOf } from '../../test/adapters/libp2p/keys.ts'
import { formCluster } from '../../test/support/core-bench.ts'
import { virtualCrypto } from '../../test/support/virtual-cluster.ts'
import type { SiteCost } from './site.ts'

const [side, socketPath = ''] = process.argv.slice(2)
const views = formCluster({ nodes: 100, seed: 1, afterMs: 20_000 }).views()
const seedOf = (index: number): Uint8Array => new Uint8Array(32).fill(index + 1)
const peerIds = new Map(views.map(({ self }, index) => [self, identityFromSeed(seedOf(index)).nodeId]))
const quiet = { debug: () => undefined, info: () => undefined, warn: () => undefined }
let requests = 0

/** A full journal, half of which every node shares. It grows by one event every ten minutes. */
function journalOf(view: NodeView, index: number): () => readonly Entry[] {
  const entryOf = (sequence: number, at: number): Entry => ({
    run: runOf(view),
    sequence,
    at,
    timeMs: Date.now(),
    generation: 2,
    code: sequence % 2 === 0 ? 'NodeJoined' : 'NodeReady',
    text: sequence % 2 === 0 ? `host${sequence} joined the cluster.` : 'is ready as a worker.',
    subject: '',
    fields: {},
    key: '',
    base: -2,
  })
  let entries = Array.from({ length: 1_000 }, (_, place) => entryOf(place + 1, place))
  const add = (): void => {
    entries = [
      ...entries.slice(1),
      entryOf(entries.at(-1)!.sequence + 1, Math.round(view.now + performance.now())),
    ]
    setTimeout(add, 600_000)
  }
  setTimeout(add, index * 6_000)
  return () => entries
}

async function startNode(index: number): Promise<void> {
  const fixed = views[index]!
  const network = await createNetwork(
    { logger: quiet },
    {
      identitySeed: seedOf(index),
      secrets: [secretNamed('one')],
      keysOf: (secret) => keysOf(secret),
      listenPort: index === 0 ? 4_710 : 0,
      staticPeers: index === 0 ? [] : ['/ip4/192.0.2.1/tcp/4710'],
      remembered: [],
      discovery: { mdns: false, beacon: false, dht: false },
      protocolVersion: 1,
    },
  )
  await network.start(() => undefined)
  network.setDoor({ banned: [], members: [...peerIds.values()].toSorted() })
  network.keepPeers(
    [...peerIds.values()]
      .filter((_, other) => (other === 0) !== (index === 0))
      .map((id) => ({ id, endpoints: [] })),
  )
  const view = (): NodeView => ({ ...fixed, now: Math.round(fixed.now + performance.now()) })
  const log = new ConditionLog()
  const scrubber = new Scrubber(() => [])
  const site = new SiteObserver({
    port: {
      serve: (respond) => network.site.serve(respond),
      request: (peer, ...rest) => (requests++, network.site.request(peerIds.get(peer)!, ...rest)),
    },
    crypto: virtualCrypto(fixed.self),
    view,
    status: () =>
      nodeStatus(view(), { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }, log),
    usage: () => readUsage(''),
    entries: journalOf(fixed, index),
    support: () => Promise.reject(new Error('not measured')),
    scrub: (text) => scrubber.text(text),
    timeMs: () => Date.now(),
  })
  if (index === 0) {
    const components = {
      agent: { view, showUnreached: () => undefined },
      network,
      keeper: { drains: [] },
      backups: {},
      site,
    }
    await new ApiServer(components as unknown as ApiComponents, { socketPath, token: {} } as ApiInit).start()
  }
  while (network.peers().filter(({ connected }) => connected).length < (index === 0 ? 99 : 1)) await sleep(50)
}

async function measure(seconds: number): Promise<SiteCost> {
  // What the last step has set off is over by then.
  await sleep(5_000)
  const [cpu, before, startedAt] = [process.cpuUsage(), requests, performance.now()]
  await sleep(seconds * 1_000)
  const { user, system } = process.cpuUsage(cpu)
  const cpuPercent = (user + system) / 10 / (performance.now() - startedAt)
  return { cpuPercent, requests: requests - before }
}

const closing = new AbortController()
const seen = { current: 0, pending: 99 }

/** Follows both streams, as a dashboard does, and returns when it has everything. */
async function open(): Promise<{ readonly ms: number }> {
  const startedAt = performance.now()
  const client = new MusterClient({ socket: socketPath })
  const follow = async <Line>(lines: AsyncIterable<Line>, take: (line: Line) => void): Promise<void> => {
    try {
      for await (const line of lines) take(line)
    } catch (error) {
      if (!closing.signal.aborted) throw error
    }
  }
  void follow(
    client.watchSite(closing),
    ({ nodes }) => (seen.current = nodes.filter(({ knowledge }) => knowledge === 'current').length),
  )
  void follow(
    client.watchEvents({}, closing),
    ({ gaps }) => (seen.pending = gaps.filter(({ reason }) => reason !== 'dropped').length),
  )
  while (seen.current < 100 || seen.pending > 0) await sleep(50)
  return { ms: performance.now() - startedAt }
}

async function respond(command: { readonly do: string; readonly seconds: number }): Promise<object> {
  if (command.do === 'measure') return measure(command.seconds)
  if (command.do === 'open') return open()
  if (command.do === 'close') closing.abort()
  else for (const index of side === 'node' ? [0] : [...views.keys()].slice(1)) await startNode(index)
  return seen
}

for await (const line of createInterface({ input: process.stdin }))
  process.stdout.write(`${JSON.stringify(await respond(JSON.parse(line) as never))}\n`)
process.exit(0)
