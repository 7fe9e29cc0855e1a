// Proves that the status leads out of a disaster: its commands can be pasted, and it hides no backup.
import { expect, it } from 'vitest'
import type { Survey } from '../../../src/core/backups/survey.ts'
import { shortId } from '../../../src/core/model/ids.ts'
import { backedUp } from '../../../src/core/status/backups.ts'
import { node } from '../planner/site.ts'
import { condition, edited, inputOf, running } from './support.ts'

it('names a node of another cluster by one word, and by its id if it has the name of one of ours', () => {
  const site = running(3)
  const { plan } = inputOf(site)
  const assignments = plan!.plan.body.assignments.filter(({ nodeId }) => nodeId !== node(3))
  const ours = { ...plan!, plan: { ...plan!.plan, body: { ...plan!.plan.body, assignments } } }
  const { facts } = site.view().members.find(({ record }) => record.nodeId === node(3))!.record
  const hintWith = (hostname: string): string | undefined => {
    const view = edited(site.view(), node(3), { facts: { ...facts, hostname } })
    const fork = { clusterId: 'dd'.repeat(16), holders: [node(3)] }
    return condition(inputOf(site, { plan: ours, view, fork }), 'NoFork')?.hint
  }
  expect(hintWith('other')).toContain('--keep host-aab --drop other --operator-key')
  expect(hintWith('host-aab')).toContain(
    `--keep ${shortId(node(1))} --drop ${shortId(node(3))} --operator-key`,
  )
})

it('tells the only server to recover when it has lost its data, and one of three to wait', () => {
  const k3sCondition = {
    type: 'K3sReady',
    status: 'false',
    reason: 'EtcdDataLost',
    message: '',
    hint: 'Wait.',
  } as const
  const hintOf = (machines: number): string | undefined => {
    const site = running(machines)
    return condition(inputOf(site, { self: site.servers()[0]!, k3sCondition }), 'K3sReady')?.hint
  }
  expect(hintOf(2)).toContain('muster recover')
  expect(hintOf(3)).toBe('Wait.')
})

it("shows a worker's backup to a server that has none", () => {
  const server = { name: 'h1', isServer: true, isAlive: true, shown: {} }
  const worker = { name: 'h2', isServer: false, isAlive: true, shown: { latest: {} } }
  const survey = { nodes: [server, worker], servers: [server], holders: [] } as unknown as Survey
  expect(backedUp({ survey, hasOperator: true, ageMs: 0, shortForMs: 0 }).message).toContain(
    'there is one on h2',
  )
})
