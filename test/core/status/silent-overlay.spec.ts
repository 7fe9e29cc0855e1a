// Proves that the status names a firewall that allows connections but drops the overlay's packets.
import { expect, it } from 'vitest'
import type { OverlayPeerState } from '../../../src/core/overlay/intent.ts'
import { node, Site } from '../planner/site.ts'
import { condition, inputOf, overlay } from './support.ts'

it('names those from whom nothing comes through the overlay although they are connected', () => {
  const site = new Site(3).born()
  const peer = (index: number, isSilent: boolean): OverlayPeerState => ({
    id: node(index),
    sentPackets: 30,
    receivedPackets: 20,
    isSilent,
    mtu: 0,
    sentBytes: 3_000,
    receivedBytes: 2_000,
    droppedPackets: 0,
    drops: {},
  })
  const readiness = (peers: readonly OverlayPeerState[], connected = [node(2), node(3)]): unknown =>
    condition(inputOf(site, { connected, overlay: { ...overlay, peers } }), 'OverlayReady')
  expect(readiness([peer(2, true), peer(3, false)])).toMatchObject({
    status: 'false',
    reason: 'Silent',
    message: 'No overlay traffic arrives from host-aac, although the peer connection is up.',
    hint: expect.stringContaining('UDP'),
  })
  expect(readiness([peer(2, true), peer(3, false)], [node(3)])).toMatchObject({ status: 'true' })
  // No firewall is to blame if this node has lost its place.
  const retired = inputOf(site, { self: node(9), overlay: { ...overlay, peers: [peer(2, true)] } })
  expect(condition(retired, 'OverlayReady')).toMatchObject({ status: 'unknown' })
})
