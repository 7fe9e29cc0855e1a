// Proves which sites a promotion waits for, and why.
import { expect, it } from 'vitest'
import type { FleetItem, FleetRelease } from '../../../src/api/fleet-resources.ts'
import { blockersOf, sitesOn } from '../../../src/client/fleet/gate.ts'
import { releaseWith, statusWith } from '../../support/fleet.ts'

const channel = 'oci:example.com/os:canary'
const [amd64, arm64] = [
  { id: 'a'.repeat(64), architecture: 'amd64' },
  { id: 'b'.repeat(64), architecture: 'arm64' },
]
const missing = { state: 'silent', status: null } as const

function site(release: Partial<FleetRelease> = {}, item: Partial<FleetItem> = {}): FleetItem {
  const status = statusWith({ releases: [releaseWith(release)] })
  return { name: 'x', channels: ['canary'], state: 'healthy', message: '', hint: '', status, ...item }
}

const blockers = (items: readonly FleetItem[], builds = [amd64]): string =>
  blockersOf({ application: '', version: '1.4.0', builds }, sitesOn(channel, items), 3_600_000).join()

it.each<[string, FleetItem, string]>([
  ['has no status', site({}, missing), 'x is silent'],
  ['is listed by reference', site({}, { ...missing, channels: [channel] }), 'x is silent'],
  ['may be on any channel', site({}, { ...missing, channels: [] }), 'x is silent'],
  [
    'is listed elsewhere, but follows it',
    site({ channel }, { channels: ['stable'], state: 'degraded' }),
    'x is degraded',
  ],
  ['has a replayed status', site({}, { state: 'invalid' }), 'x is invalid'],
  [
    'has one node left',
    site({ ids: ['a'.repeat(16), 'c'.repeat(16)], versions: ['1.3.0', '1.4.0'] }),
    'x runs image 1.3.0',
  ],
  ['has only the same version', site({ ids: ['c'.repeat(16)] }), 'another build of image 1.4.0'],
  ['runs no image', site({ ids: [] }), 'does not run'],
  ['needs more time', site({ healthyMs: 3_599_000 }), 'for 59m59s of 1h'],
])('waits for a site that %s', (_, other, cause) => {
  expect(blockers([site(), other])).toContain(cause)
})

it('ignores the sites of other channels, but needs one of its own', () => {
  const other = site({}, { ...missing, channels: ['stable', 'nary', 'oci:example.com/shop:canary'] })
  expect(blockers([site(), other])).toBe('')
  expect(blockers([other])).toContain('No site of the fleet')
})

it('needs a site for each architecture', () => {
  expect(blockers([site()], [amd64, arm64])).toContain('for arm64')
  expect(blockers([site(), site({ ids: ['b'.repeat(16)] })], [amd64, arm64])).toBe('')
})
