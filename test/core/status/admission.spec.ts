// Proves that a machine outside says how it comes in, and a member who waits: in words for somebody who sees them for the
// first time, and only once.
import { expect, it } from 'vitest'
import type { AdmissionView, PendingNode } from '../../../src/core/status/types.ts'
import { node } from '../planner/site.ts'
import { condition, edited, inputOf, running, statusOf } from './support.ts'
import { why } from '../../../src/core/status/why.ts'

const fingerprint = '0123-4567-89ab-cdef'
const closed: AdmissionView = {
  admission: 'approve',
  fingerprint,
  guests: [],
  isLetIn: true,
  fault: undefined,
  isTurnedAway: false,
  banned: [],
}
const first = (hostname: string, print: string, fault: PendingNode['fault'] = 'no-pass'): PendingNode => ({
  nodeId: node(7),
  hostname,
  fingerprint: print,
  since: 0,
  fault,
})

it.each([
  ['has the token alone', { ...closed, admission: 'open', isTurnedAway: true }, 'is not admitted'],
  ['waits for its founding', { ...closed, isLetIn: false }, 'is not admitted'],
  ['is one too many', { ...closed, fault: 'voucher-full' }, 'has a voucher that is used up'],
] as const)('a machine that %s names the order that lets it in, and nothing else', (_, gater, fault) => {
  const input = inputOf(running(), { gater, plan: undefined, clusterObstacle: undefined })
  const status = statusOf(input)
  const message = `This machine ${fault}. Its fingerprint is ${fingerprint}. To admit it, run \`muster node admit ${fingerprint} --operator-key FILE\` here or on any cluster node.`
  expect(status.waiting).toMatchObject([{ for: 'admission', message }])
  expect(why(status, input.now)).toEqual([`${message} (for 0ms)`])
})

it('a member says what a machine with an old token needs', () => {
  const detail = 'the token is an old one: this network has a new secret'
  const refused = [{ peer: node(2), address: '', code: 'NotAdmitted', detail }] as const
  expect(condition(inputOf(running(), { refused }), 'PeersTrusted')?.status).toBe('true')
  expect(condition(inputOf(running(), { refused, connected: [] }), 'PeersTrusted')).toMatchObject({
    message: expect.stringContaining(detail),
    hint: expect.stringMatching(/`muster token show`/),
  })
})

it('an admitted machine whose file has only the token disagrees with nobody', () => {
  const site = running()
  const { specKeys } = site.view().members.find(({ record }) => record.nodeId === node(2))!.record
  const view = edited(site.view(), node(2), { specHash: 'other', specKeys: { ...specKeys, admission: 'ab' } })
  expect(condition(inputOf(site, { view }), 'SpecAgreed')?.status).toBe('true')
  expect(condition(inputOf(site, { view, plan: undefined }), 'SpecAgreed')?.status).toBe('false')
})

it('a member says who waits outside, what to compare, and what to do about strangers', () => {
  const one = inputOf(running(), { gater: { ...closed, guests: [first('edge7', '1-2')] } })
  expect(why(statusOf(one), one.now)).toEqual([
    'Admission: edge7 is not admitted. If its console shows fingerprint 1-2, admit it with `muster node admit 1-2 --operator-key FILE`. If you do not recognise the machine, your token has leaked: run `muster token rotate`.',
  ])
  const pending = [first('edge7', '1-2'), { ...first('', '3-4', 'voucher-over'), voucherUntil: 86_400 }]
  const two = inputOf(running(), { gater: { ...closed, guests: pending }, clock: 200_000 })
  expect(why(statusOf(two), two.now)[0]).toMatch(
    /^Admission: 2 nodes are pending admission: edge7 \(1-2\), \w+ \(3-4\)\. Compare each fingerprint/,
  )
  expect(why(statusOf(two), two.now)[0]).toMatch(/valid until 1970-01-02 .* clock shows 1970-01-03 /)
})

it('a node that got a plan before admission closed says that it is not admitted', () => {
  const input = inputOf(running(), { gater: { ...closed, admission: 'open', isTurnedAway: true } })
  expect(statusOf(input).waiting).toMatchObject([{ for: 'admission' }])
})

it('a new node says that the voters answer without a join ticket from its key', () => {
  const following = [{ clusterId: 'c'.repeat(32), generation: 9, have: [], need: 1, missing: [node(7)] }]
  const gater = { ...closed, guests: [first('edge-7', fingerprint)] }
  const [wait] = statusOf(inputOf(running(), { gater, following, plan: undefined })).waiting
  expect(wait?.message).toContain('edge-7 answered, but without a join ticket')
})

it('a machine that a cluster has not admitted does not report that there are too many for a bootstrap', () => {
  const gater = { ...closed, isTurnedAway: true }
  const bootstrap = { mode: 'expect', expect: 1 } as const
  const input = inputOf(running(), { gater, bootstrap, identitiesSeen: 3, plan: undefined })
  expect(why(statusOf(input), input.now)).toEqual([expect.stringContaining('muster node admit')])
})
