// Proves that a peer pays for the work that it causes, and that honest machines never run out, even among a thousand.
import { describe, expect, it } from 'vitest'

import type { Membership } from '../../../src/core/membership/membership.ts'
import type { MembershipOutput } from '../../../src/core/membership/contract.ts'
import { recordsPerMessageMax } from '../../../src/core/model/limits.ts'
import type { GossipMessage, MembershipMessage } from '../../../src/core/model/message.ts'
import { machine, nodeName, recordOf, signed, VirtualNetwork } from './virtual-network.ts'

const thousand = Array.from({ length: 1_000 }, (_, index) => nodeName(index))

/** News of these members, as somebody else tells them. */
function tell(membership: Membership, ids: readonly string[], sequence: number, now: number): void {
  for (let start = 0; start < ids.length; start += recordsPerMessageMax) {
    const some = ids.slice(start, start + recordsPerMessageMax)
    const records = some.map((id) => signed(recordOf(id, { sequence })))
    membership.handle('somebody else', { kind: 'gossip', records, claims: [] }, now)
  }
}

/** What comes of the same message, said a thousand times at once. */
function outputsOf(message: MembershipMessage): readonly MembershipOutput[] {
  const membership = machine('self')
  tell(membership, thousand, 0, 0)
  membership.drain()
  for (let time = 0; time < 1_000; time++) membership.handle(nodeName(1), message, 0)
  return membership.drain()
}

describe('a peer', () => {
  it('pays for the table that a digest may be answered with', () => {
    const outputs = outputsOf({ kind: 'digest', whole: 'f'.repeat(64), versions: [], ask: true })
    expect(outputs.filter(({ kind }) => kind === 'send').length).toBeLessThan(40)
    expect(outputs).toContainEqual(expect.objectContaining({ kind: 'misconduct', code: 'Flood' }))
  })

  it('pays for the records that it tells', () => {
    const records = thousand.slice(0, recordsPerMessageMax).map((id) => signed(recordOf(id)))
    const gossip: GossipMessage = { kind: 'gossip', records, claims: [] }
    expect(outputsOf({ ...gossip, records: [] })).toEqual([])
    expect(outputsOf(gossip)).toContainEqual(expect.objectContaining({ kind: 'misconduct', code: 'Flood' }))
  })
})

it('two of a thousand machines never flood each other, though every record differs at each comparison', () => {
  const network = VirtualNetwork.ofSize(2, 600)
  const [left, right] = [nodeName(0), nodeName(1)]
  const others = thousand.slice(2)
  for (let sequence = 1; sequence <= 20; sequence++) {
    network.disconnect(left, right)
    network.act(left, (membership) => tell(membership, others.slice(0, 499), sequence, network.now))
    network.act(right, (membership) => tell(membership, others.slice(499), sequence, network.now))
    network.connect(left, right)
    network.run(60_000)
    for (const id of [left, right]) {
      const { members } = network.host(id).machine.view()
      expect(members.filter(({ record }) => record.sequence === sequence)).toHaveLength(others.length)
    }
  }
  expect(network.misconduct).toEqual([])
})
