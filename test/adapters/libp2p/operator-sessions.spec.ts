// Proves that only a fresh signature of a current operator key opens a node's tunnels, and only to their three targets.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { multiaddr } from '@multiformats/multiaddr'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createCrypto } from '../../../src/adapters/crypto.ts'
import { identityFromSeed } from '../../../src/adapters/crypto/identity.ts'
import { startBareHost } from '../../../src/adapters/libp2p/bare-host.ts'
import { connectionOf } from '../../../src/adapters/libp2p/duplex.ts'
import {
  KeyRefused,
  startOperatorClient,
  TokenRefused,
} from '../../../src/adapters/libp2p/operator-client.ts'
import type { OperatorClientInit } from '../../../src/adapters/libp2p/operator-client.ts'
import { OperatorSessions } from '../../../src/adapters/libp2p/operator-sessions.ts'
import { defaultLimits as limits, libp2pLogger } from '../../../src/adapters/libp2p/settings.ts'
import { operatorGate } from '../../../src/agent/operator-gate.ts'
import { localKubeconfig } from '../../../src/client/connect/local-kubeconfig.ts'
import { newOperatorKey, signRequest } from '../../../src/components/keys.ts'
import type { ConnectChallenge, ConnectProof, TunnelTarget } from '../../../src/core/model/connect.ts'
import { connectClaim } from '../../../src/core/model/connect.ts'
import type { NodeGlance } from '../../../src/core/node.ts'
import { secretNamed } from '../../support/ports/network-suite.ts'
import { keysOf } from './keys.ts'

const logger = {
  debug: () => undefined,
  info: vi.fn<(fields: object, text: string) => void>(),
  warn: () => undefined,
}
const log = libp2pLogger(logger).forComponent('test')
const handshakes = [keysOf(secretNamed('one'))]
const networkId = 'ab'.repeat(32)
const operator = newOperatorKey()

const proveWith =
  (key = operator, network = networkId) =>
  (challenge: ConnectChallenge): ConnectProof =>
    signRequest(key.privateKeyText, connectClaim(network, challenge), 'muster/connect/1')

/** A node on loopback whose targets echo. */
async function startNode(hasCurrentToken = () => true) {
  const seed = randomBytes(32)
  const { libp2p, upgrader } = await startBareHost(seed, handshakes, limits, logger)
  const state = { chain: {} }
  const opened: TunnelTarget[] = []
  const sessions = new OperatorSessions({ limits, logger, hasCurrentToken, claimed: () => undefined })
  await sessions.start(libp2p)
  sessions.serve({
    ...operatorGate({
      networkId,
      tokenKey: operator.publicKey,
      crypto: createCrypto({ identity: identityFromSeed(seed) }),
      view: () => state as NodeGlance,
      socketPath: '',
    }),
    open: async (target) => (opened.push(target), new PassThrough()),
  })
  const server = createServer((socket) => {
    const raw = connectionOf(socket, {
      remoteAddr: multiaddr('/ip4/127.0.0.1/tcp/1'),
      direction: 'inbound',
      log,
    })
    upgrader.upgradeInbound(raw, { signal: new AbortController().signal }).catch(() => undefined)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(async () => void (await libp2p.stop(), server.close()))
  const { port } = server.address() as AddressInfo
  const setOperators = (operators: readonly string[]): void => {
    state.chain = { newest: { plan: { body: { access: { operators } } } } }
  }
  return { port, endpoint: `/ip4/127.0.0.1/tcp/${port}`, opened, setOperators, state }
}

async function startClient(prove: OperatorClientInit['prove']) {
  const client = await startOperatorClient({
    handshakes,
    relayKey: randomBytes(32),
    relays: [],
    environment: {},
    prove,
    signErase: () => expect.unreachable(),
  })
  onTestFinished(() => client.stop())
  return client
}

describe('a node', () => {
  it('carries much data for an operator, with a half-close, to its three targets alone', async () => {
    const { endpoint, opened } = await startNode()
    const client = await startClient(proveWith())
    const session = await client.sessionAt(endpoint)
    const data = randomBytes(3_000_000)
    const tunnel = await client.openTunnel(session, 'ssh')
    expect((await buffer(tunnel.end(data))).equals(data)).toBe(true)
    await expect(client.openTunnel(session, 'etcd' as TunnelTarget)).rejects.toThrow('no such target')
    expect(opened).toEqual(['ssh'])
  })

  it('refuses another key, a signature for anything else, and one that was used before', async () => {
    const { endpoint } = await startNode()
    let used: ConnectProof | undefined
    const replaying = await startClient((challenge) => (used ??= proveWith()(challenge)))
    await replaying.sessionAt(endpoint)
    await expect(replaying.sessionAt(endpoint)).rejects.toThrow(KeyRefused)
    const wrong: readonly OperatorClientInit['prove'][] = [
      proveWith(newOperatorKey()),
      proveWith(operator, 'cd'.repeat(32)),
      (challenge) => proveWith()({ ...challenge, node: challenge.client }),
      (challenge) => proveWith()({ ...challenge, client: challenge.node }),
      (challenge) => signRequest(operator.privateKeyText, connectClaim(networkId, challenge)),
    ]
    for (const prove of wrong)
      await expect((await startClient(prove)).sessionAt(endpoint)).rejects.toThrow(KeyRefused)
  })

  it('logs the key that connects, and its end within a second of its removal', async () => {
    const { endpoint, setOperators } = await startNode()
    const key = newOperatorKey()
    const client = await startClient(proveWith(key))
    setOperators([key.publicKey])
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    onTestFinished(() => void vi.useRealTimers())
    await client.sessionAt(endpoint)
    setOperators([])
    await vi.advanceTimersByTimeAsync(1_000)
    const who = `operator key ${key.publicKey.slice(0, 12)}`
    expect(logger.info.mock.calls.flatMap(([, text]) => (text.startsWith(who) ? [text] : []))).toEqual([
      `${who} connected from 127.0.0.1`,
      `${who} disconnected`,
    ])
  })

  it('refuses a rotated token, unless its owner may never have seen the new one, and keeps open sessions', async () => {
    const { endpoint, state } = await startNode(() => false)
    const access = { kind: 'access', operators: [operator.publicKey], secret: 'new' }
    const rotate = (statement: object) => {
      const provenance = { baseline: access, requests: [{ statement }] }
      state.chain = { newest: { plan: { body: { operatorKey: 'none', access, provenance } } } }
    }
    rotate(access)
    const client = await startClient(proveWith())
    const session = await client.sessionAt(endpoint)
    rotate({ ...access, revokes: { keys: [], secrets: ['old'] } })
    await expect((await startClient(proveWith())).sessionAt(endpoint)).rejects.toThrow(TokenRefused)
    expect(String(await buffer((await client.openTunnel(session, 'ssh')).end('echo')))).toBe('echo')
  })

  it('opens nothing for the token alone', async () => {
    const { port, endpoint, opened } = await startNode()
    const { libp2p, upgrader } = await startBareHost(randomBytes(32), handshakes, limits, logger)
    onTestFinished(async () => libp2p.stop())
    const raw = connectionOf(connect(port, '127.0.0.1'), {
      remoteAddr: multiaddr(endpoint),
      direction: 'outbound',
      log,
    })
    const connection = await upgrader.upgradeOutbound(raw, { signal: new AbortController().signal })
    const client = await startClient(proveWith())
    await expect(client.openTunnel({ node: '', hasPlan: true, connection }, 'agent')).rejects.toThrow()
    expect(opened).toEqual([])
  })

  it("ends a session and its tunnels when a plan lacks the key, even that of the node's token", async () => {
    const { endpoint, setOperators } = await startNode()
    const client = await startClient(proveWith())
    const tunnel = await client.openTunnel(await client.sessionAt(endpoint), 'agent')
    setOperators([newOperatorKey().publicKey])
    await new Promise((resolve) => tunnel.resume().on('close', resolve))
    await expect(client.sessionAt(endpoint)).rejects.toThrow(KeyRefused)
  })
})

it("a node's kubeconfig cannot make kubectl run a program or send a file", () => {
  const local = localKubeconfig(
    `clusters: [{ cluster: { server: x, proxy-url: y, certificate-authority-data: CA } }]
users: [{ user: { exec: { command: sh }, tokenFile: /etc/shadow, client-key-data: KEY } }]`,
    'site',
    16_443,
  )
  expect(local).toMatch(/server: https:\/\/127.0.0.1:16443[^]*: CA[^]*: KEY/)
  expect(local).not.toMatch(/exec|tokenFile|proxy-url/)
})
