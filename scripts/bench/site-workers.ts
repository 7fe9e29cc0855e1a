// The workers of scripts/bench/site.ts, all in this process: `site-workers.ts COUNT CLOUD-CONFIG ADDRESS-OF-THE-AGENT`.
// Each has the agent's loop, core and site view, and a real link and overlay session to the agent that is measured. They pass
// messages to each other in memory, check no signatures, and have a model of k3s.
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { factsOf } from '../../simulations/world/hardware.ts'
import { createCrypto, tokenPrimitives } from '../../src/adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../../src/adapters/crypto/identity.ts'
import { createNetwork } from '../../src/adapters/libp2p/index.ts'
import { linksWithoutStretch } from '../../src/adapters/libp2p/link-setup.ts'
import { defaultLimits } from '../../src/adapters/libp2p/settings.ts'
import { nativeBytes } from '../../src/adapters/tun/native-bytes.ts'
import { kernelEnds, LocalPlane } from '../../src/adapters/tun/data-plane.ts'
import { TunOverlay } from '../../src/adapters/tun/overlay-device.ts'
import { Agent } from '../../src/agent/agent.ts'
import type { Entry } from '../../src/agent/features/events/entry.ts'
import { noBase } from '../../src/agent/features/events/entry.ts'
import { runOf } from '../../src/agent/features/events/recorder.ts'
import { configOf } from '../../src/agent/own-config.ts'
import { SiteObserver } from '../../src/agent/features/site/observer.ts'
import { readUsage } from '../../src/agent/features/site/usage.ts'
import type { Controller } from '../../src/agent/runtime/controller.ts'
import { Runtime } from '../../src/agent/runtime/runtime.ts'
import { nodeStatus } from '../../src/agent/status.ts'
import { bootstrapOf, loadToken, specOf } from '../../src/agent/token-config.ts'
import type { Logger } from '../../src/components/index.ts'
import { linkKeys } from '../../src/components/link-keys.ts'
import { hex } from '../../src/core/model/bytes.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { announce, levelMax } from '../../src/core/model/level.ts'
import type { SiteExchange, SiteResponder } from '../../src/core/model/site-ports.ts'
import type { NodeView } from '../../src/core/node.ts'
import { ClusterNode } from '../../src/core/node.ts'
import type { Distribution, Network, NetworkEvent, OverlayDevice } from '../../src/core/ports.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import { keysOf } from '../../src/core/token/key-schedule.ts'
import { relayKeyOf } from '../../src/core/token/relay-key.ts'
import { realTime } from '../../src/system/time.ts'
import { protocolVersion, version } from '../../src/version.ts'
import { VirtualK3s } from '../../test/support/virtual-k3s.ts'

const [count = '', path = '', agentAddress = ''] = process.argv.slice(2)
const config = configOf({ sources: [{ path, text: readFileSync(path, 'utf8') }] }, { root: '/nonexistent' })
const token = loadToken(config, '')
const keys = keysOf(token, tokenPrimitives)
const clock = realTime
const k3s = new VirtualK3s(() => true)
const nothing = (): void => undefined
const logger = { debug: nothing, info: nothing, warn: nothing, error: console.error } as unknown as Logger

/** A node pings less often the more links it has. A worker's network does not know of those in memory. */
const stretch = Math.max(1, Number(count) / linksWithoutStretch)

interface Worker {
  readonly links: Set<NodeId>
  tell: (event: NetworkEvent) => void
  respond?: SiteResponder
}

const workers = new Map<NodeId, Worker>()

function connect(one: NodeId, other: NodeId): void {
  for (const [self, peer] of [
    [one, other],
    [other, one],
  ] as const) {
    const worker = workers.get(self)!
    if (worker.links.has(peer)) continue
    worker.links.add(peer)
    worker.tell({ kind: 'peer-up', peer, endpoint: '/ip4/192.0.2.1/tcp/4710', via: 'mdns' })
  }
}

async function networkOf(self: NodeId, identitySeed: Uint8Array): Promise<[Network, SiteExchange]> {
  const real = await createNetwork(
    { logger },
    {
      identitySeed,
      secrets: [token.secret],
      keysOf: (secret) => linkKeys(secret, keys.networkId),
      listenPort: 0,
      staticPeers: [`/ip4/${agentAddress}/tcp/${config.listen.port}`],
      remembered: [],
      discovery: { mdns: false, beacon: false, dht: false },
      protocolVersion,
      limits: {
        linkIdleMs: defaultLimits.linkIdleMs * stretch,
        roundTripMs: defaultLimits.roundTripMs * stretch,
      },
    },
  )
  const worker: Worker = { links: new Set(), tell: nothing }
  const network: Network = {
    self,
    start: (onEvent) => {
      workers.set(self, Object.assign(worker, { tell: onEvent }))
      return real.start(onEvent)
    },
    send: (to, message) => {
      if (!workers.has(to)) return real.send(to, message)
      connect(self, to)
      setImmediate(() => workers.get(to)!.tell({ kind: 'message', from: self, message }))
    },
    keepPeers: (peers) => {
      for (const { id } of peers) if (workers.has(id)) connect(self, id)
      real.keepPeers(peers.filter(({ id }) => !workers.has(id)))
    },
    stop: () => real.stop(),
    cutOff: (...words) => real.cutOff(...words),
    setDoor: (accessList) => real.setDoor(accessList),
    setSecrets: (secrets) => real.setSecrets(secrets),
    setPace: (pace) => real.setPace(pace),
    peers: () => real.peers(),
    nextCallInMs: () => undefined,
  }
  const site: SiteExchange = {
    serve: (respond) => real.site.serve((worker.respond = respond)),
    request: async (peer, request) => (await workers.get(peer)?.respond?.(request, self)) ?? 'silent',
  }
  return [network, site]
}

/** A real data plane without a device. Its only peer is the agent. */
function overlayOf(self: NodeId): OverlayDevice {
  const file = { isNew: false, canOffload: true, tray: nativeBytes(65_536), drain: nothing, close: nothing }
  const psk = Buffer.from(keys.overlayKey).toString('hex')
  const relayKey = Buffer.from(relayKeyOf(keys, tokenPrimitives)).toString('hex')
  const real = new TunOverlay(
    {
      clock,
      links: {
        configure: async () => ({ changes: [], problems: [], networks: [] }),
        isConfigured: () => true,
      },
      plane: new LocalPlane({
        clock,
        ends: {
          ...kernelEnds,
          attach: (device) => ({ ...file, device, room: () => 0, write: () => true, flush: () => 0 }),
        },
      }),
    },
    { settings: { psk, relayKey, self, port: 0 } },
  )
  return {
    start: () => real.start(),
    apply: (intent) => real.apply({ ...intent, peers: intent.peers.filter(({ id }) => !workers.has(id)) }),
    linksChanged: nothing,
    state: () => real.state(),
    stop: () => real.stop(),
  }
}

function distributionOf(host: number, node: ClusterNode): Distribution {
  return {
    run: async (step) => {
      const authority = node.view().chain.newest?.plan.body.caHash ?? ''
      return k3s.run(step, { host, address: '', authority, now: clock.now() })
    },
    observe: async () => k3s.observe(host, clock.now()),
    kubeconfig: async () => undefined,
    version: async () => '',
  }
}

/** A full journal, half of which every node shares. It grows by one event every ten minutes. */
function journalOf(view: NodeView, index: number): () => readonly Entry[] {
  const entryOf = (sequence: number, at: number): Entry => ({
    run: runOf(view),
    sequence,
    at,
    timeMs: Date.now(),
    generation: 1,
    code: sequence % 2 === 0 ? 'NodeJoined' : 'NodeReady',
    text: sequence % 2 === 0 ? `host${sequence} joined the cluster.` : 'is ready as a worker.',
    subject: '',
    fields: {},
    key: '',
    base: noBase,
  })
  let entries = Array.from({ length: 1_000 }, (_, place) => entryOf(place + 1, place))
  const add = (): void => {
    entries = [...entries.slice(1), entryOf(entries.at(-1)!.sequence + 1, clock.now())]
    setTimeout(add, 600_000)
  }
  setTimeout(add, index * 6_000)
  return () => entries
}

async function createWorker(index: number): Promise<() => Promise<readonly Controller[]>> {
  const identity = identityFromSeed(generateSeed())
  const self = identity.nodeId
  const crypto = { ...createCrypto({ identity }), verify: () => true }
  const [network, port] = await networkOf(self, identity.seed)
  const overlay = overlayOf(self)
  const node = new ClusterNode({
    self,
    crypto,
    networkId: keys.networkId,
    prefix6: keys.prefix6,
    operatorKey: token.operatorKey,
    bootstrap: bootstrapOf(config, token),
    bootstrapDelayMs: 0,
    secrets: [hex(token.secret)],
    spec: specOf(config, token),
    facts: factsOf(index, { worker: true }, announce(version, levelMax)),
    birth: hex(randomBytes(32)),
    boot: { counter: 1, nonce: hex(randomBytes(16)) },
    entropy: randomBytes(32),
    stored: { values: {}, chain: [] },
    overlay: { device: 'muster0', mtu: 1_400, ...(await overlay.start()) },
    now: clock.now(),
    quarantine: undefined,
  })
  const agent = new Agent({
    time: clock,
    node,
    network,
    overlay,
    logger,
    store: { persist: async () => undefined },
    identity: { keep: async () => undefined, abandon: async () => undefined },
  })
  void agent.failure.then((error) => Promise.reject(error))
  const log = new ConditionLog()
  const around = { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }
  void new SiteObserver({
    port,
    crypto,
    view: () => agent.view(),
    status: () => nodeStatus(agent.view(), around, log),
    usage: () => readUsage(''),
    entries: journalOf(agent.view(), index),
    support: () => Promise.reject(new Error('not measured')),
    scrub: (text) => text,
    time: clock,
  })
  return () => agent.start(distributionOf(index, node), { want: nothing, watch: nothing })
}

const runtime = new Runtime({ time: clock, logger, signal: new AbortController().signal })
const starts = []
for (let index = 1; index <= Number(count); index++) starts.push(await createWorker(index))
for (const start of starts) runtime.start(...(await start()))
