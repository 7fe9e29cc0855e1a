// Proves what k3s runs on a witness, that others do not join through it, and what a change of the role does.
import { expect, it } from 'vitest'
import { decideK3s } from '../../../src/core/k3s/decide.ts'
import type { K3sDecision, K3sInput } from '../../../src/core/k3s/decision.ts'
import { k3sRecordCodec } from '../../../src/core/k3s/record.ts'
import { decodeTree } from '../../../src/core/model/codec.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import type { NodeInit } from '../../../src/core/node.ts'
import { startsAsWitness } from '../../../src/core/node/own-role.ts'
import { after, inputOf, member, planOf, recordOf, secrets } from './support.ts'

const plan = planOf({ phase: 'active' })
const lists = [{ from: 'n2', generation: 1, members: [member('n2'), member('n3')] }]
const joining = inputOf({ plan, lists, record: recordOf(plan, { secrets }) })
const taint = 'node-taint:\n  - "muster/witness=true:NoExecute"\n'

function configOf({ steps: [step] }: K3sDecision): string {
  return step !== undefined && 'files' in step ? (step.files[0]?.content ?? '') : ''
}

function running(input: K3sInput): K3sInput {
  const { record, steps } = decideK3s(input)
  return { ...input, record, observation: after(steps[0], { hasEtcdData: true, ready: true }) }
}

it('starts a witness with etcd only and a taint, and then leaves it alone', () => {
  const input = { ...joining, witnesses: ['n1'] }
  const config = configOf(decideK3s(input))
  expect(config).toContain(
    'disable-apiserver: true\ndisable-controller-manager: true\ndisable-scheduler: true\n',
  )
  expect(config).toContain(taint)
  expect(decideK3s(running(input))).toMatchObject({ phase: 'k3s-ready', steps: [] })
})

it('taints a witness on standby, and gives its agent no flag of a server', () => {
  const config = configOf(decideK3s({ ...joining, self: 'n4', witnesses: ['n4'] }))
  expect(config).toContain(taint)
  expect(config).not.toContain('disable-')
})

it('joins no node through a witness', () => {
  const serversOf = (witnesses: readonly string[]): unknown[] =>
    ['n1', 'n4', 'n5'].map((self) => decideK3s({ ...joining, self, witnesses }).record?.server)
  expect(serversOf([])).toContain('n2')
  expect(serversOf(['n2'])).not.toContain('n2')
})

it('restarts a former witness with an API when it is its turn', () => {
  const former = { ...running({ ...joining, witnesses: ['n1'] }), witnesses: [] }
  const rewritten = decideK3s(former)
  expect(configOf(rewritten)).not.toMatch(/disable-apiserver|node-taint/)
  const observation = after(rewritten.steps[0], { hasEtcdData: true, ready: true })
  const next = { ...former, record: rewritten.record, observation }
  expect(decideK3s({ ...next, aliveNodes: ['n1', 'n2'] })).toMatchObject({ phase: 'k3s-outdated', steps: [] })
  expect(decideK3s(next).steps).toMatchObject([{ kind: 'start', restart: true }])
})

it('never takes the API from a server that runs one', () => {
  expect(decideK3s({ ...running(joining), witnesses: ['n1'] })).toMatchObject({
    phase: 'k3s-ready',
    steps: [],
  })
})

it('shows the role after a restart of the agent unless the node is a server with an API', () => {
  const starts = (k3s: object | undefined, held: ClusterPlan | undefined = plan): boolean =>
    startsAsWitness({ self: 'n1', isWitness: true, stored: { values: { k3s } } } as unknown as NodeInit, held)
  const witness = running({ ...joining, witnesses: ['n1'] }).record
  const full = running(joining).record
  expect(decodeTree(k3sRecordCodec, witness)).toEqual(witness)
  expect(
    [undefined, witness, { ...full, role: 'agent' }, { ...full, secrets: null }].map((k3s) => starts(k3s)),
  ).not.toContain(false)
  expect(starts(full)).toBe(false)
  expect(starts(undefined, planOf({ phase: 'granted' }))).toBe(false)
})
