// Proves on real hosts in a network namespace who can read a clock.
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { canNetns, createNetLab } from '../../support/netns.ts'

describe.skipIf(!canNetns)('real hosts (skipped without root and network namespaces)', () => {
  it('report their clocks to nodes of the plan only, and drop a report that is not a time', async () => {
    const lab = await createNetLab('muster-clocks', [{ ipv4: '10.9.0.1/24' }])
    try {
      const child = lab.host(0).node(fileURLToPath(new URL('clocks-child.ts', import.meta.url)))
      await child.until('the readings', () => true, 60_000)
      const reading = {
        timeMs: expect.closeTo(1_800_000_000_000, -4),
        quality: 'estimated',
        isConfirmed: true,
      }
      const readings = Array.from({ length: 4 }, () => reading)
      expect(child.lines).toEqual([{ readings, ofStranger: 'nothing', ofNonsense: 'nothing' }])
    } finally {
      await lab.close()
    }
  }, 90_000)
})
