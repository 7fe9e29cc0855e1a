// Proves that a newcomer keeps its own network if the overlay has the same addresses, and says why it has no overlay.
// If its k3s already uses the overlay, the overlay stays when the agent restarts.
import { expect, it } from 'vitest'
import type { NodeContext } from '../../../src/core/node/outbox.ts'
import { Outbox } from '../../../src/core/node/outbox.ts'
import { Connectivity } from '../../../src/core/node/connectivity.ts'
import type { K3sObservation } from '../../../src/core/k3s/types.ts'
import { blank, planOf } from '../k3s/support.ts'

const plan = planOf({ phase: 'active', generation: 1 })

/** A new process, and how many overlays it asks for when it settles. */
function start(k3s?: K3sObservation): { readonly reach: Connectivity; readonly overlays: () => number } {
  const outbox = new Outbox('n1')
  const init = {
    self: 'n1',
    overlay: { device: 'muster0', mtu: 1_400 },
    facts: { localNetworks: [] },
  }
  const reach = new Connectivity({ init, outbox, moment: { now: 0 } } as unknown as NodeContext, () => k3s)
  const ways = {}
  const overlays = (): number => {
    reach.settle(plan, { self: 'n1', members: [] }, ways, [], [])
    return outbox.drain().filter(({ kind }) => kind === 'overlay').length
  }
  return { reach, overlays }
}

it('makes no overlay over the network that this machine is in, until that has other addresses', () => {
  const { reach, overlays } = start()
  reach.linkChanged(true, ['10.144.7.0/24'])
  expect(overlays()).toBe(0)
  expect(reach.overlayRefused).toMatchObject({
    reason: 'AddressOverlap',
    message: expect.stringContaining('10.144.7.0/24'),
  })

  reach.linkChanged(true, ['192.0.2.0/24'])
  expect(overlays()).toBe(1)
  expect(reach.overlayRefused).toBeUndefined()

  // What is there stays: k3s has bound to it.
  reach.linkChanged(true, ['10.144.7.0/24'])
  overlays()
  expect(reach.overlayRefused).toBeUndefined()
})

it.each([
  ['keeps the overlay of a k3s that runs when the agent starts again', 'running', 1],
  ['makes none over it where k3s is down, as after a restart of the machine', 'stopped', 0],
] as const)('%s', (_, unit, count) => {
  const { reach, overlays } = start({ ...blank, unit })
  reach.linkChanged(true, ['10.144.7.0/24'])
  expect(overlays()).toBe(count)
})
