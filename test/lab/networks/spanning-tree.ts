// Proves that sites end as one cluster on a switch with spanning tree, whose ports have a carrier 30 s before they forward.
import { it } from 'vitest'
import { enterBatch } from '../../../src/lab/namespaces.ts'
import { clustersOf, until, withLab } from '../../support/site.ts'
import { configure } from '../support/gater.ts'
import { labConfig } from '../support/config.ts'
import { isSkipped, skipNote } from '../support/obstacle.ts'

export function spanningTree(): void {
  it.skipIf(isSkipped).concurrent.for([1, 2, 3])(
    `a site of %i and a later machine end as one cluster despite spanning tree${skipNote}`,
    async (size, { expect }) => {
      const config = labConfig(`{expect: ${size}}`, '  k3s: {enabled: false}\n')
      await withLab({ name: `stp-${size}`, nodes: 1, k3s: '', config, startAgents: false }, async (lab) => {
        const clusters = async (count: number): Promise<number> => {
          const reports = await until(
            lab,
            `${count} machines have a role`,
            120,
            (said) => [...said.values()].filter(({ assignment }) => assignment !== null).length === count,
          )
          return clustersOf(reports).size
        }
        // Only the first machine's port forwards already.
        await enterBatch(
          { ...lab.state, groups: [] },
          'link set lab0 type bridge forward_delay 1500 stp_state 1\n',
        )
        configure(lab, 'h1', config.replace('}', ', delay: 10s}'))
        await lab.start('h1')
        for (let count = 1; count < size; count++) await lab.add()
        expect(await clusters(size)).toBe(1)
        const pluggedAt = performance.now()
        await lab.add()
        expect(await clusters(size + 1)).toBe(1)
        expect(performance.now() - pluggedAt, 'how long its port was blocked').toBeGreaterThan(25_000)
      })
    },
  )
}
