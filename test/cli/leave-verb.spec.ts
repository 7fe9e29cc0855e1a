// Proves that `muster node leave` sends nothing before its flags have been read, and that the goodbye outlives the wait.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { statusFixture } from '../support/status-fixture.ts'
import { FakeAgent, muster } from './fake-agent.ts'

const accepted = { accepted: true, reason: 'Leaving', message: 'the voters retire this node' }
const departed = (status: 'true' | 'false'): object =>
  statusFixture({
    conditions: [{ type: 'Departed', status, reason: '', message: '', hint: '', since: 0 }],
  })
const goesOn = 'This node is still leaving the cluster. To keep it, run `muster node leave --cancel`.\n'

let agent: FakeAgent
beforeEach(async () => {
  agent = new FakeAgent()
  await agent.listen()
})
afterEach(() => agent.close())

it.each([
  ['node', 'leave'],
  ['machine', 'reset', '--level', 'factory'],
  ['machine', 'reset', '--cancel'],
])('a time that cannot be read is told before anything is done: %s %s', async (...words) => {
  agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
  expect(await agent.run(...words, '--root', agent.directory, '--timeout', '15min')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("--timeout must be a time such as 180, 30s or 3m, not '15min'"),
  })
  expect(agent.requests).toEqual([])
})

it('who has left is told so', async () => {
  agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
  expect(await agent.run('node', 'leave')).toEqual({
    code: 0,
    stdout: '',
    stderr: 'the voters retire this node\nthis node has left the cluster\n',
  })
})

it('what the drain waits for is told once, until the machine is leaving', async () => {
  const draining = { ...accepted, reason: 'Draining', message: 'Draining h4: 1 pod still running.' }
  let asked = 0
  agent.answer({ '/v1/leave': () => (++asked < 3 ? draining : accepted), '/v1/status': departed('true') })
  expect(await agent.run('node', 'leave', '--drain-timeout', '90s')).toMatchObject({
    code: 0,
    stderr: `${draining.message}\nthe voters retire this node\nthis node has left the cluster\n`,
  })
  const bodies = agent.requests.filter(({ url }) => url === '/v1/leave').map(({ body }) => body)
  expect(bodies).toEqual(Array.from({ length: 3 }, () => '{"cancel":false,"drainMs":90000}'))
})

it('who is in a hurry does not drain, and who does not wait leaves the drain to the agent', async () => {
  agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
  expect(await agent.run('node', 'leave', '--no-drain')).toMatchObject({ code: 0 })
  expect(agent.requests.find(({ url }) => url === '/v1/leave')).toMatchObject({ body: '{"cancel":false}' })
  agent.answer({ '/v1/leave': { ...accepted, reason: 'Draining', message: 'draining' } })
  expect(await agent.run('node', 'leave', '--no-wait')).toMatchObject({ code: 0, stderr: 'draining\n' })
})

it('a machine goes on leaving when the wait is over, or was ended, and that is said', async () => {
  agent.answer({ '/v1/leave': accepted, '/v1/status': departed('false') })
  const late = await agent.run('node', 'leave', '--timeout', '1ms')
  expect(late).toMatchObject({ code: 3, stderr: expect.stringContaining(goesOn) })
  const [ended, { onRequest }] = [new AbortController(), agent]
  let isLeaving = false
  agent.onRequest = (request, response) => {
    if (isLeaving) ended.abort()
    isLeaving ||= request.url === '/v1/leave'
    return onRequest(request, response)
  }
  const stopped = await muster(['node', 'leave'], { MUSTER_SOCKET: agent.socket }, '', ended.signal)
  expect(stopped).toMatchObject({ code: 3, stderr: expect.stringContaining(goesOn) })
})

it('names the volumes of this node before it leaves, and still succeeds', async () => {
  const items = [
    { claim: 'shop/db', node: 'h4' },
    { claim: 'shop/other', node: 'h1' },
  ]
  agent.answer({
    '/v1/leave': accepted,
    '/v1/status': { ...departed('true'), assignment: { name: 'h4' } },
    '/v1/volumes': { source: 'cluster', items },
  })
  expect(await agent.run('node', 'leave')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^warning: this strands .*: shop\/db on h4\nthe voters/),
  })
})

it('waits no longer than --timeout for the volumes', async () => {
  const moving = { ...accepted, reason: 'Draining', message: 'Moving its volumes.', isMoving: true }
  let asked = 0
  agent.answer({ '/v1/leave': () => (++asked < 3 ? moving : accepted), '/v1/status': departed('true') })
  expect(await agent.run('node', 'leave', '--timeout', '1ms')).toMatchObject({
    code: 3,
    stderr: expect.stringContaining(goesOn),
  })
})
