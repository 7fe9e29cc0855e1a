// Proves with real agents that Kairos' `p2p.network_id` separates clusters, and that nodes get each other's names.
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { clustersOf, type Said, until, withLab } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { isSkipped, skipNote } from '../support/obstacle.ts'

const fileOf = (lab: Lab, host: string, path: string): string =>
  join(lab.hosts.find(({ name }) => name === host)!.root, path)

function configure(lab: Lab, host: string, id: string): void {
  appendFileSync(fileOf(lab, host, 'etc/muster/config.yaml'), `p2p: {network_id: ${id}}\n`)
}

const assigned = (count: number) => (said: Said) =>
  [...said.values()].filter(({ assignment }) => assignment !== null).length === count

export function networkIds(): void {
  it.skipIf(isSkipped)(
    `two network ids are two clusters, each with the names of its own nodes${skipNote}`,
    async () => {
      await withLab({ name: 'ids', nodes: 4, expect: 2, k3s: '', startAgents: false }, async (lab) => {
        for (const host of ['h1', 'h2']) configure(lab, host, 'shop')
        await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
        const said = await until(lab, 'all have a plan', 90, assigned(4))
        expect(clustersOf(said).size).toBe(2)
        expect(said.get('h1')?.plan?.clusterId).toBe(said.get('h2')?.plan?.clusterId)
        const lines = ['h1', 'h2'].map(
          (name) => `${said.get(name)?.assignment?.address4}\t${name}.muster.internal\t# managed by muster\n`,
        )
        await expect
          .poll(() => readFileSync(fileOf(lab, 'h1', 'etc/hosts'), 'utf8'), { timeout: 20_000 * timeFactor })
          .toBe(lines.join(''))
      })
    },
    240_000 * timeFactor,
  )
}
