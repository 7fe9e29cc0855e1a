// Proves on a real Unix socket that a client that watches the status but does not read costs the agent only one state,
// that a second agent leaves the socket of the first one alone, and that an unknown machine is told from a missing plan.
import type { NetworkToken } from '../../src/core/token/token.ts'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:http'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { callAgent } from '../../src/api/call.ts'
import type { ApiComponents } from '../../src/agent/api/server.ts'
import { ApiServer } from '../../src/agent/api/server.ts'
import { VirtualCluster } from '../support/virtual-cluster.ts'

/** No test here joins a network. */
const token: NetworkToken = {
  version: 1,
  name: 'test',
  secret: new Uint8Array(32),
  operatorKey: 'none',
  addresses4: '10.144.0.0/16',
  bootstrapPeers: [],
}

/** More than the buffers of a socket take. */
const note = 'x'.repeat(2_000_000)

/** Server for an agent of which a test needs only these parts. */
function serverAt(socketPath: string, agent: object, own: object = {}): ApiServer {
  const network = { peers: () => [], nextCallInMs: () => undefined }
  const components = {
    agent,
    network,
    keeper: { own, drains: [] },
    backups: {},
  }
  const init = { socketPath, token, imageKeys: [] }
  return new ApiServer(components as unknown as ApiComponents, init)
}

it('a watcher that was suspended gets the newest state, and not all that came before', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-watch-'))
  const socketPath = join(directory, 'agent.sock')
  const cluster = new VirtualCluster({ count: 1 })
  cluster.run(1)
  const view = cluster.view(0)
  let state = 0
  let onTurn = (): void => undefined
  const agent = {
    view: () => ({ ...view, own: { ...view.own, note: `${note}${state}` } }),
    watch: (wake: () => void) => {
      onTurn = wake
      return () => undefined
    },
  }
  const server = serverAt(socketPath, agent)
  await server.start()
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ socketPath, path: '/v1/watch' }, resolve).on('error', reject).end()
    })
    for (state = 1; state < 6; state++) {
      onTurn()
      await delay(300)
    }
    onTurn()
    const seen: string[] = []
    let rest = ''
    for await (const part of response.setEncoding('utf8')) {
      const lines = `${rest}${String(part)}`.split('\n')
      rest = lines.pop() ?? ''
      seen.push(...lines.map((line) => (JSON.parse(line) as { note: string }).note.slice(note.length)))
      if (seen.at(-1) === '6') break
    }
    expect(seen).toEqual(['0', '6'])
  } finally {
    await server.stop()
    rmSync(directory, { recursive: true })
  }
})

it('leaves the socket of another agent alone, and replaces one that nobody answers', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-socket-'))
  const socketPath = join(directory, 'agent.sock')
  const cluster = new VirtualCluster({ count: 1 })
  cluster.run(1)
  const agent = { view: () => cluster.view(0) }
  const [first, second] = [serverAt(socketPath, agent), serverAt(socketPath, agent)]
  try {
    writeFileSync(socketPath, '')
    await first.start()
    await expect(second.start()).rejects.toMatchObject({ code: 'ERR_PORT_IN_USE' })
    await second.stop()
    expect(existsSync(socketPath)).toBe(true)
    await first.stop()
    await second.start()
    await second.stop()
    expect(existsSync(socketPath)).toBe(false)
  } finally {
    rmSync(directory, { recursive: true })
  }
})

it('explains the machines of the plan, and tells a missing plan from an unknown machine', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-explain-'))
  const socketPath = join(directory, 'agent.sock')
  const cluster = new VirtualCluster({ count: 3 })
  cluster.run(1)
  const server = serverAt(socketPath, { view: () => cluster.view(0) })
  const explain = (node: string) => callAgent(socketPath, 'GET', `/v1/explain?node=${node}`)
  await server.start()
  try {
    await expect(explain('nobody')).rejects.toMatchObject({ code: 'ERR_NOT_READY' })
    expect(cluster.run(600_000, () => cluster.isActive())).toBe(true)
    await expect(explain('nobody')).rejects.toMatchObject({ code: 'ERR_USAGE' })
    expect(await explain(cluster.view(0).self)).toMatchObject({ nodeId: cluster.view(0).self })
  } finally {
    await server.stop()
    rmSync(directory, { recursive: true })
  }
})

it('a node is drained only if that is asked for: before it leaves, or before its machine restarts', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-drain-'))
  const socketPath = join(directory, 'agent.sock')
  const done: unknown[] = []
  const note = (what: string, answer?: object) => (wish?: unknown) => {
    done.push(wish === undefined ? what : [what, wish])
    return answer
  }
  const cluster = new VirtualCluster({ count: 1 })
  cluster.run(1)
  const accepted = { accepted: true, reason: 'Leaving', message: '' }
  const agent = {
    view: () => cluster.view(0),
    request: async (wish: object) => note('agent', accepted)(wish),
  }
  const own = {
    leave: note('drain and leave', { ...accepted, reason: 'Draining' }),
    restart: note('drain', { isOver: true, message: 'drained' }),
    stay: note('stay'),
  }
  const server = serverAt(socketPath, agent, own)
  const post = (path: string, body: object): Promise<object> => callAgent(socketPath, 'POST', path, body)
  await server.start()
  try {
    expect(await post('/v1/leave', { cancel: false })).toMatchObject({ reason: 'Leaving' })
    expect(await post('/v1/leave', { cancel: false, drainMs: 5 })).toMatchObject({ reason: 'Draining' })
    await post('/v1/leave', { cancel: true })
    expect(await post('/v1/drain', { cancel: false, drainMs: 5 })).toMatchObject({
      over: true,
      message: 'drained',
    })
    await post('/v1/drain', { cancel: true, drainMs: 0 })
    await expect(post('/v1/drain', {})).rejects.toMatchObject({ code: 'ERR_USAGE' })
    await expect(post('/v1/leave', { cancel: 1 })).rejects.toMatchObject({ code: 'ERR_USAGE' })
    const leave = (cancel: boolean): unknown => ['agent', { kind: 'leave', cancel }]
    expect(done).toEqual([
      'stay',
      leave(false),
      ['drain and leave', 5],
      'stay',
      leave(true),
      ['drain', 5],
      'stay',
    ])
  } finally {
    await server.stop()
    rmSync(directory, { recursive: true })
  }
})
