// Proves that a site whose first application is on its way does not seem to have none.
import { expect, it, onTestFinished } from 'vitest'
import { FakeAgent } from './fake-agent.ts'

it.each([
  [undefined, /^No applications\./],
  [true, /^The first application is being fetched/],
])('explains an empty list with isArriving %s', async (isArriving, text) => {
  const agent = new FakeAgent()
  await agent.listen()
  onTestFinished(() => agent.close())
  agent.answer({
    '/v1/apps': { apiVersion: 'muster/v1', kind: 'AppList', source: 'cluster', items: [], isArriving },
  })
  expect((await agent.run('app', 'status')).stdout).toMatch(text)
})
