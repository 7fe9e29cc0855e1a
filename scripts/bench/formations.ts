import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Lab } from '../../src/lab/lab.ts'
import { oneEtcd } from '../../test/lab/support/etcd.ts'
import { statuses, withLab } from '../../test/support/site.ts'
import { lastStart, uptime } from './clock.ts'
import { untilNodesAreReady } from './cluster-probes.ts'
import type { Figure } from './figures.ts'

/**
 * Three servers form a cluster again and again. In every second run, the power of some or all fails at a random moment
 * before the previous run was ready. Throws unless each run ends as one ready cluster.
 */
export async function measureFormations(
  runs: number,
  program: string,
  k3s: string | undefined,
): Promise<readonly Figure[]> {
  const options = {
    name: 'bench-formations',
    nodes: 3,
    program: [process.execPath, program],
    ...(k3s && { k3s }),
  }
  const [calm, cut]: [number[], number[]] = [[], []]
  for (let run = 0; run < runs; run++) {
    await withLab(options, async (lab) => {
      const start = lastStart(lab)
      const fault = run % 2 === 0 ? 'no power cut' : await cutPower(lab, Math.random() * calm.at(-1)!)
      await untilNodesAreReady(lab)
      const { lacking } = await lab.await('ready', { timeoutMs: 600_000 })
      assert.deepEqual(lacking, [], fault)
      const seconds = uptime() - start
      await oneEtcd(lab, await statuses(lab))
      void (run % 2 === 0 ? calm : cut).push(seconds)
      console.log(`run ${run + 1}, ${fault}: ready after ${seconds.toFixed(0)} s`)
    })
  }
  return [
    { what: 'three servers, until they are one ready cluster', unit: 's', values: calm },
    { what: 'the same with a power cut', unit: 's', values: cut },
  ]
}

/** Returns what it has done. */
async function cutPower(lab: Lab, afterSeconds: number): Promise<string> {
  const chosen = 1 + Math.floor(7 * Math.random())
  const names = lab.hosts.filter((_, at) => chosen & (1 << at)).map(({ name }) => name)
  await sleep(1_000 * afterSeconds)
  await Promise.all(names.map((name) => lab.cutPower(name)))
  await Promise.all(names.map((name) => lab.start(name)))
  return `power cut of ${names.join(', ')} at ${afterSeconds.toFixed(1)} s`
}
