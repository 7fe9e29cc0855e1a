// Proves the promises of port Network on real hosts in a network namespace.
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { networkSuite } from '../../support/ports/network-suite.ts'
import { canNetns, createNetLab } from '../../support/netns.ts'

const runner = fileURLToPath(new URL('suite-runner.ts', import.meta.url))

describe.skipIf(!canNetns)('real hosts (skipped without root and network namespaces)', () => {
  it('keep every promise', async () => {
    const lab = await createNetLab('muster-suite', [{ ipv4: '10.9.0.1/24' }])
    try {
      const child = lab.host(0).node(runner)
      await child.until('the end of the suite', (line) => (line as { done?: boolean }).done, 90_000)
      expect(child.lines.slice(0, -1)).toEqual(networkSuite.map(({ name }) => ({ name, failure: '' })))
    } finally {
      await lab.close()
    }
  }, 120_000)
})
