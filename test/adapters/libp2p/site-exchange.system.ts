// Proves on real hosts in a network namespace who gets a response to a site request, and how long both may be.
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { siteResponseBytesMax } from '../../../src/core/model/site-ports.ts'
import { canNetns, createNetLab } from '../../support/netns.ts'

describe.skipIf(!canNetns)('real hosts (skipped without root and network namespaces)', () => {
  it('respond to nodes of the plan only, and within the limits', async () => {
    await using lab = await createNetLab('muster-site', [{ ipv4: '10.9.0.1/24' }])
    const child = lab.host(0).node(fileURLToPath(new URL('site-child.ts', import.meta.url)))
    expect(await child.until('the results', (line) => line, 90_000)).toEqual({
      many: [10],
      ofStranger: 'refused',
      longRequest: 'silent',
      longest: siteResponseBytesMax,
      tooLong: 'silent',
      isBannedServed: false,
      askers: 1,
    })
  })
})
