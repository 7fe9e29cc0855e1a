import { setTimeout as sleep } from 'node:timers/promises'
import { callAgent } from '../../src/api/call.ts'
import type { RecoveryResource } from '../../src/api/resources.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { createLab } from '../../src/lab/lab.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import { lastStart, uptime } from './clock.ts'
import type { Figure } from './figures.ts'

const giveUpMs = 600_000

/** Bootstraps three servers, loses two of them, and recovers. @param k3s a real k3s; default: the contract double */
export async function measureRecovery(runs: number, program: string, k3s?: string): Promise<Figure[]> {
  const bootstraps: number[] = []
  const recoveries: number[] = []
  for (let run = 1; run <= runs; run++) {
    const name = `bench-recovery-${run}`
    const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
    const lab = await createLab({
      name,
      nodes: 3,
      program: [process.execPath, program],
      ...(k3s === undefined ? {} : { k3s }),
    })
    try {
      const start = lastStart(lab)
      await until(lab, ({ phase, items }) => phase === 'active' && items.some(({ isReady }) => isReady))
      bootstraps.push(uptime() - start)
      recoveries.push(await timeOfRecovery(lab))
    } finally {
      await lab.down()
      dismiss()
    }
  }
  const ratios = recoveries.map((seconds, run) => seconds / bootstraps[run]!)
  return [
    { what: 'three servers: from the last start to a ready API', unit: 's', values: bootstraps },
    { what: 'two are lost: from `muster recover` to a ready API', unit: 's', values: recoveries },
    { what: 'recovery / bootstrap', unit: '', goal: { of: 'p50', most: 1.5 }, values: ratios },
  ]
}

async function timeOfRecovery(lab: Lab): Promise<number> {
  await Promise.all([lab.cutPower('h2'), lab.cutPower('h3')])
  // An operator comes later than the survivor notices.
  await until(lab, ({ items }) =>
    items.every(({ self, isReachable, isReady }) => (self ? !isReady : !isReachable)),
  )
  const start = uptime()
  const command = ['muster', 'recover', '--lost', 'h2,h3', '--yes', '--key', operatorKeyOf(lab.state)]
  const { code, stderr } = await lab.exec('h1', command, '', { timeoutMs: giveUpMs })
  if (code !== 0) throw new Error(`the recovery failed: ${stderr}`)
  return uptime() - start
}

async function until(lab: Lab, holds: (site: RecoveryResource) => boolean): Promise<void> {
  for (const end = performance.now() + giveUpMs; performance.now() < end; await sleep(200)) {
    const site = await callAgent<RecoveryResource>(lab.socket('h1'), 'GET', '/v1/recovery').catch(
      () => undefined,
    )
    if (site !== undefined && holds(site)) return
  }
  throw new Error(`not after ${giveUpMs / 1_000} s\n${lab.log('h1', 10)}`)
}
