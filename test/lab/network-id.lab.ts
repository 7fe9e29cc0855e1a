// Proves with real agents that Kairos' `p2p.network_id` separates clusters, that a cluster of 0.2.0 goes on ignoring it, and that
// nodes get each other's names.
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import type { Lab } from '../../src/lab/lab.ts'
import { clustersOf, type Said, until, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { releasedProgram } from './support/release.ts'

const released = isSkipped ? undefined : releasedProgram('0.2.0')
const either = fileURLToPath(new URL('fixtures/either-release.ts', import.meta.url))

const fileOf = (lab: Lab, host: string, path: string): string =>
  join(lab.hosts.find(({ name }) => name === host)!.root, path)

function configure(lab: Lab, host: string, id: string): void {
  appendFileSync(fileOf(lab, host, 'etc/muster/config.yaml'), `p2p: {network_id: ${id}}\n`)
}

const assigned = (count: number) => (said: Said) =>
  [...said.values()].filter(({ assignment }) => assignment !== null).length === count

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

it.skipIf(released === undefined)(
  `a cluster of 0.2.0 with a network id takes new machines, before and after its upgrade${skipNote}`,
  async () => {
    const program = [process.execPath, either]
    await withLab(
      { name: 'old-id', nodes: 3, expect: 1, k3s: '', startAgents: false, program },
      async (lab) => {
        for (const { name } of lab.hosts) configure(lab, name, 'shop')
        const mark = fileOf(lab, 'h1', 'old-release')
        writeFileSync(mark, '0.2.0')
        await lab.start('h1')
        await until(lab, 'the old node has a plan', 60, assigned(1))
        await lab.start('h2')
        await until(lab, 'a new node joins', 90, assigned(2))
        await lab.stop('h1')
        rmSync(mark)
        await Promise.all([lab.start('h1'), lab.start('h3')])
        expect(
          clustersOf(await until(lab, 'another one joins after the upgrade', 90, assigned(3))).size,
        ).toBe(1)
      },
    )
  },
  300_000 * timeFactor,
)
