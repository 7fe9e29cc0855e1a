// Proves on a complete agent in virtual time that a restart leaves no loop behind, and what a hung controller does to it.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Duplex, duplexPair } from 'node:stream'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createCrypto } from '../../src/adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../../src/adapters/crypto/identity.ts'
import { readFacts } from '../../src/adapters/facts.ts'
import { runAgent } from '../../src/agent/main.ts'
import { callRoute } from '../../src/api/call.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { createBackupFiles } from '../../src/components/backups.ts'
import type { Components, ComponentsInit } from '../../src/components/index.ts'
import { blank } from '../core/k3s/support.ts'
import { silent } from '../support/controllers.ts'
import { timeFactor } from '../support/time-factor.ts'
import { VirtualTime } from '../support/virtual-time.ts'

/** A port whose other methods do nothing. */
function port(methods: Readonly<Record<string | symbol, unknown>> = {}): never {
  return new Proxy(methods, { get: (_, name) => methods[name] ?? (async () => undefined) }) as never
}

/** A witness that waits for other nodes. Each of its starts has a time of its own. */
function witness(names = port(), more = '') {
  const root = mkdtempSync(join(tmpdir(), 'muster-agent-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const path = join(root, 'site.yaml')
  writeFileSync(
    path,
    `#cloud-config\nmuster: {token: ${newNetwork({ name: 'test' }).token}, roles: [witness], ${more}}`,
    { mode: 0o600 },
  )
  const identity = identityFromSeed(generateSeed())
  const crypto = createCrypto({ identity })
  const starts: { readonly time: VirtualTime; readonly restart: () => void }[] = []
  const createComponents = async ({ logger, secret }: ComponentsInit): Promise<Components> => {
    const start = { time: new VirtualTime(), restart: (): void => undefined }
    const idle = [
      'appExchange',
      'clocks',
      'site',
      'recoveryKeys',
      'chunks',
      'store',
      'operators',
      'dateRepair',
    ]
    return {
      ...Object.fromEntries(idle.map((name) => [name, port()])),
      time: start.time,
      crypto,
      self: identity.nodeId,
      facts: {
        ...readFacts({ root, excludedLinks: [], statePath: root }).facts,
        zone: '',
        roles: ['control-plane'],
        durable: true,
        version: '0.4.0',
        k3sVersion: '',
      },
      birth: 'b'.repeat(64),
      boot: { counter: 1, nonce: 'c'.repeat(32) },
      stored: { values: {}, chain: [] },
      secrets: [Buffer.from(secret).toString('hex')],
      entropy: new Uint8Array(32),
      overlayPort: 4_711,
      overlayKey: 'd'.repeat(64),
      wallClock: port({ nowMs: () => start.time.wallMs(), builtAtMs: 0 }),
      network: port({ peers: () => [], nextCallInMs: () => undefined }),
      overlay: port({ state: () => ({ up: false, peers: [] }) }),
      distribution: port({ observe: async () => blank }),
      volumeExchange: port(),
      kubernetes: { names, nodes: port(), probe: port() },
      backupFiles: createBackupFiles({ root, config: undefined, crypto, seed: identity.seed, logger }),
      subnetwork: { search: (_: AbortSignal, restart: () => void) => (start.restart = restart) },
      notifier: { isActive: true, notify: ({ ready = false }) => ready && starts.push(start) },
      namedRelays: () => [],
      publicDht: () => undefined,
      registry: () => undefined,
      close: async () => undefined,
    } as unknown as Components
  }
  let accept: (connection: Duplex) => void
  const connect = async (): Promise<Duplex> => {
    const [near, far] = duplexPair()
    accept(far)
    return Object.assign(near, { setTimeout: () => near })
  }
  const stop = new AbortController()
  const options = {
    root,
    configFiles: [path],
    k3sPath: undefined,
    services: 'process',
    logFormat: 'json',
  } as const
  const ended = runAgent(options, stop.signal, {
    createComponents,
    logger: silent,
    listen: (serve) => (accept = serve),
  })
  const socket = { path: 'memory', connect }
  const started = async (count: number) => {
    await Promise.race([ended, vi.waitUntil(() => starts.length === count, 60_000 * timeFactor)])
    // Reading the backups takes real time.
    await callRoute(socket, 'GET /v1/backups')
    return starts.at(-1)!
  }
  return { started, socket, stop, ended }
}

it('a restart leaves no loop behind', async () => {
  const { started, socket, stop, ended } = witness()
  const first = await started(1)
  await first.time.pass(6_000)
  const { items } = await callRoute(socket, 'GET /v1/controllers')
  expect(items).toContainEqual(expect.objectContaining({ name: 'witness', passes: 1 }))
  expect(items.filter(({ failures }) => failures > 0)).toEqual([])
  first.restart()
  await first.time.pass(2_000)
  await started(2)
  expect(first.time.sleepers).toBe(0)
  stop.abort()
  await ended
})

it('`muster why` names a controller that hangs, and the agent stops without it', async () => {
  const { started, socket, stop, ended } = witness(port({ onNode: () => new Promise(() => undefined) }))
  const { time } = await started(1)
  await time.pass(600_000)
  expect((await callRoute(socket, 'GET /v1/why')).items).toContainEqual(
    expect.stringMatching(/^ControllersHealthy: The controller names hangs\. See/),
  )
  stop.abort()
  await time.pass(1_000)
  await ended
})

it.each([
  ['', true],
  ['admission: open', true],
  ['bootstrap: {expect: 3}', true],
  ['admission: open, bootstrap: {auto: true}', false],
])('with %j, it only joins: %s', async (more, onlyJoins) => {
  const { started, socket, stop, ended } = witness(port(), more)
  await (await started(1)).time.pass(5_000)
  const { items } = await callRoute(socket, 'GET /v1/why')
  expect(items.join().includes('only joins'), items.join()).toBe(onlyJoins)
  stop.abort()
  await ended
})
