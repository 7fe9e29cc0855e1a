// Proves on a real Unix socket that a client that watches the status but does not read costs the agent only one state,
// that a second agent leaves the socket of the first one alone, and that an unknown machine is told from a missing plan.
import type { IncomingMessage } from 'node:http'
import { request } from 'node:http'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { clusterFeature } from '../../src/agent/features/cluster/index.ts'
import { nodesFeature } from '../../src/agent/features/nodes/index.ts'
import { statusFeature } from '../../src/agent/features/status/index.ts'
import { callAgent } from '../../src/api/call.ts'
import { ApiServer, type Handlers } from '../../src/agent/api/server.ts'
import { contextWith, serveRoutes, statusOfView } from '../support/controllers.ts'
import { VirtualCluster } from '../support/virtual-cluster.ts'

/** More than the buffers of a socket take. */
const note = 'x'.repeat(2_000_000)

it('a watcher that was suspended gets the newest state, and not all that came before', async () => {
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
  const context = contextWith({ agent, view: agent.view, status: () => statusOfView(view) })
  const socketPath = await serveRoutes(statusFeature(context, {} as never, undefined).routes)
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
})

it('leaves the socket of another agent alone, and replaces one that nobody answers', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-socket-'))
  const socketPath = join(directory, 'agent.sock')
  const [first, second] = [
    new ApiServer({} as Handlers, socketPath),
    new ApiServer({} as Handlers, socketPath),
  ]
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
  const cluster = new VirtualCluster({ count: 3 })
  cluster.run(1)
  const socketPath = await serveRoutes(
    clusterFeature(contextWith({ view: () => cluster.view(0) }), {} as never).routes,
  )
  const explain = (node: string) => callAgent(socketPath, 'GET', `/v1/explain?node=${node}`)
  await expect(explain('nobody')).rejects.toMatchObject({ code: 'ERR_NOT_READY' })
  expect(cluster.run(600_000, () => cluster.isActive())).toBe(true)
  await expect(explain('nobody')).rejects.toMatchObject({ code: 'ERR_USAGE' })
  expect(await explain(cluster.view(0).self)).toMatchObject({ nodeId: cluster.view(0).self })
})

it('a node is drained only if that is asked for: before it leaves, or before its machine restarts', async () => {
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
  const nodes = nodesFeature(contextWith({ agent, kubernetes: {} }))
  Object.assign(nodes.own, own)
  const socketPath = await serveRoutes(nodes.routes)
  const post = (path: string, body: object): Promise<object> => callAgent(socketPath, 'POST', path, body)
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
})
