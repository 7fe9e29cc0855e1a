// Proves that `get peers -o wide` shows what the overlay has carried to and from each machine, and what it dropped and
// why; and that the answer of the agent holds the same.
import { expect, it } from 'vitest'
import { presentPeers } from '../../src/agent/api/present.ts'
import type { PeerList } from '../../src/api/resources.ts'
import { peerColumns } from '../../src/cli/resources.ts'
import type { NodeView } from '../../src/core/node.ts'
import type { OverlayPeerState } from '../../src/core/overlay/intent.ts'
import type { PeerStatus } from '../../src/core/ports.ts'
import { formatTable } from '../../src/terminal/table.ts'

const peer = (id: string): PeerStatus => ({
  ...{ id, connected: true, via: 'mdns', endpoint: '/ip4/192.0.2.7/tcp/4710', rttMs: 0.4 },
  ...{ lastError: '', sinceMs: 60_000, retryInMs: undefined },
})
const carried: OverlayPeerState = {
  ...{
    id: 'h2',
    sentPackets: 9,
    receivedPackets: 8,
    sentBytes: 1_234_567,
    receivedBytes: 999,
    isSilent: false,
  },
  ...{ mtu: 1_280, droppedPackets: 4, drops: { replayed: 3, 'too-large': 1, forged: 0 } },
}

function listOf(overlay: NodeView['overlay']): PeerList {
  const view = {
    now: 0,
    overlay,
    self: 'h1',
    own: { facts: { hostname: 'h1' } },
    membership: { members: [] },
  }
  return presentPeers(view as unknown as NodeView, [peer('h2'), peer('h3')])
}

it('shows bytes, drops and why', () => {
  const overlay = { up: true, device: 'muster0', address4: '', address6: '', mtu: 1_420, detail: '' }
  const list = listOf({ ...overlay, peers: [carried], drops: { multicast: 5 } })
  expect(list.overlayDrops).toEqual({ multicast: 5 })
  const [head = '', h2 = '', h3 = ''] = formatTable(peerColumns, list.items, { wide: true }).split('\n')
  const column = (line: string, title: string): string => {
    const start = head.indexOf(title)
    return line.slice(start, line.indexOf('   ', start)).trim()
  }
  expect(['SENT', 'RECEIVED', 'MTU', 'DROPPED'].map((title) => column(h2, title))).toEqual([
    '1.2 MB',
    '999 B',
    '1280',
    '3 replayed, 1 too-large',
  ])
  expect(column(h3, 'SENT')).toBe('-')
  expect(formatTable(peerColumns, list.items)).not.toContain('DROPPED')
})
