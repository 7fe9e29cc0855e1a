// Proves that a ban and a rotated token are named for what they are, on both sides, and that nothing sends the reader to
// cables, to `expect`, or to give a banned machine the token.
import { expect, it } from 'vitest'
import type { RefusalCode } from '../../../src/core/model/peer.ts'
import type { StatusInput } from '../../../src/core/status/types.ts'
import { why } from '../../../src/core/status/why.ts'
import { Site, node } from '../planner/site.ts'
import { condition, inputOf, running, statusOf } from './support.ts'

const tell = (input: StatusInput): string => why(statusOf(input), 0).join('\n')
const refusal = (peer: string, code: RefusalCode) => ({ peer, address: '', code, detail: '' })

/** What node 1 sees when it has banned these of three servers. */
function afterBan(...banned: readonly string[]): StatusInput {
  const site = running(3)
  for (const id of banned) site.set(id, { liveness: 'dead' })
  const input = inputOf(site, { refused: banned.map((id) => refusal(id, 'NotAdmitted')) })
  const connected = input.connected.filter((id) => !banned.includes(id))
  return { ...input, connected, gater: { ...input.gater, banned } }
}

it('the members miss no banned node, and only ask for another server', () => {
  const input = afterBan(node(3))
  expect(condition(input, 'PeersTrusted')?.status).toBe('true')
  expect(condition(input, 'PeersFound')?.message).toBe('Connected to 1 of 1 known peer.')
  expect(statusOf(input).members).toEqual({ known: 2, alive: 2 })
  expect(tell(input)).toMatch(/^EtcdRedundant: .* Add a node that can be a server[^\n]*$/)
})

it('the two servers that etcd is left with raise an alarm', () => {
  const input = afterBan(node(3))
  const plan = structuredClone(input.plan)!
  Object.assign(
    plan.plan.body.assignments.find(({ nodeId }) => nodeId === node(3))!,
    { role: 'worker' },
  )
  expect(tell({ ...input, plan })).toMatch(/^EtcdRedundant: etcd has two servers.* Add a node/)
})

it('a majority that was banned is not looked for on the network', () => {
  const told = tell(afterBan(node(2), node(3)))
  expect(told).toMatch(/banned and cannot return.*docs\/guides\/recovery\.md/)
  expect(told).not.toMatch(/cable|token/)
})

it('a banned node begins with its ban', () => {
  const site = running(3)
  for (const id of [node(2), node(3)]) site.set(id, { liveness: 'dead' })
  const told = tell(inputOf(site, { connected: [], refused: [refusal(node(2), 'Banned')] }))
  expect(told).toMatch(/^AccessGranted: The operator has banned this node.*install it again from a new ISO/)
  expect(told).not.toMatch(/cable|token/)
})

it("one peer's word makes no node reset itself while another member is connected", () => {
  const input = inputOf(running(3), { connected: [node(3)], refused: [refusal(node(2), 'Banned')] })
  expect(tell(input)).not.toContain('reset')
})

it('a removed node that is not admitted again misses no voters: they only send it no gossip', () => {
  const site = running(3)
  for (const index of [1, 2, 3]) site.set(node(index), { liveness: 'dead' })
  const input = inputOf(site, { self: node(9) })
  expect(tell({ ...input, gater: { ...input.gater, fault: 'used-before' } })).toMatch(
    /^This machine was removed from the cluster[^\n]*$/,
  )
})

it('a machine from an old ISO says that its token is no longer valid, and nothing of `expect`', () => {
  const bootstrap = { mode: 'expect', expect: 5 } as const
  const told = tell(
    inputOf(new Site(1), { bootstrap, connected: [], refused: [refusal(node(7), 'TokenRotated')] }),
  )
  expect(told).toMatch(/^AccessGranted: This machine's token is no longer valid.*`muster token show`/)
  expect(told).not.toMatch(/expect|cable|muster node admit/)
})
