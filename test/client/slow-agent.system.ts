// Proves in real time that a slow agent does not count as an absent one.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { callRoute } from '../../src/api/call.ts'
import { slowAfterMs } from '../../src/client/session.ts'
import { FakeAgent } from '../cli/fake-agent.ts'

const [slow, hung] = [new FakeAgent(), new FakeAgent()]
const answer = { items: [] }
slow.onRequest = (_, response) => {
  setTimeout(() => response.end(JSON.stringify(answer)), slowAfterMs + 1_000)
  return true
}
hung.onRequest = () => true
beforeAll(() => Promise.all([slow.listen(), hung.listen()]))
afterAll(() => Promise.all([slow.close(), hung.close()]))

it.concurrent('a command says that it waits for a slow agent, and prints its answer', async () => {
  const { code, stdout, stderr } = await slow.run('get', 'peers', '-o', 'json')
  expect([code, stderr]).toEqual([0, `waiting for the agent at ${slow.socket} to respond\n`])
  expect(JSON.parse(stdout)).toEqual(answer)
})

it.concurrent('an upload outlasts a slow write', async () => {
  const chunk = { piece: 'a'.repeat(64), bytes: Buffer.from('chunk') }
  expect(await callRoute(slow.socket, 'POST /v1/releases/{piece}', chunk)).toEqual(answer)
})

it.concurrent('an agent that hangs does not hold a short wait for a minute', async () => {
  const { stderr } = await hung.run('wait', 'ready', '--timeout', '1s')
  expect(stderr).toContain('ERR_TIMEOUT')
}, 55_000)
