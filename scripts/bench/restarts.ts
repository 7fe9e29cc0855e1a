import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { endAgent } from '../../src/lab/hosts.ts'
import { createLab, type Lab } from '../../src/lab/lab.ts'
import { labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import type { Figure } from './figures.ts'

const pingSeconds = 6

/** The longest gap between pings over the overlay, sent every 10 ms, while a process of the other node restarts. */
export async function measureRestarts(runs: number, program: string): Promise<readonly Figure[]> {
  const name = 'bench-restarts'
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const lab = await createLab({ name, nodes: 2, expect: 2, program: [process.execPath, program] })
  try {
    const { reached } = await lab.await('ready', { timeoutMs: 300_000 })
    if (!reached) throw new Error('the lab did not become ready')
    const host = lab.hosts[1]!
    const restartAgent = async (how: 'SIGKILL' | 'SIGTERM'): Promise<void> => {
      await endAgent(lab.state, host, how)
      await lab.start(host.name)
    }
    const killForwarder = ['sh', '-c', 'kill -9 "$(cat "$0")"', join(host.root, 'run/muster/forwarder.pid')]
    const cases: readonly (readonly [string, number | undefined, () => Promise<unknown>])[] = [
      ['nothing restarts', undefined, () => Promise.resolve()],
      ['the agent restarts', 0.2, () => restartAgent('SIGTERM')],
      ['the agent is killed and restarts', 0.2, () => restartAgent('SIGKILL')],
      ['the forwarder is killed', 1, () => lab.exec(host.name, killForwarder)],
    ]
    const figures: Figure[] = []
    for (const [what, most, act] of cases) {
      const values: number[] = []
      for (let run = 0; run < runs; run++) values.push(await longestGap(lab, act))
      figures.push({
        what: `overlay: longest gap while ${what}`,
        unit: 's',
        values,
        ...(most !== undefined && { goal: { of: 'max', most } }),
      })
    }
    return figures
  } finally {
    await lab.down()
    dismiss()
  }
}

async function longestGap(lab: Lab, act: () => Promise<unknown>): Promise<number> {
  const { stdout: link } = await lab.exec('h2', ['ip', '-4', '-brief', 'address', 'show', 'muster0'])
  const address = /([\d.]+)\//.exec(link)?.[1] ?? ''
  // The times before and after count too, or a gap without an end would go unseen.
  const script = `date '+[%s.%N] 0 bytes'; ping -D -i 0.01 -w ${pingSeconds} ${address}; date '+[%s.%N] 0 bytes'`
  const [{ stdout }] = await Promise.all([lab.exec('h1', ['sh', '-c', script]), sleep(1_000).then(act)])
  const times = [...stdout.matchAll(/^\[([\d.]+)\] \d+ bytes/gm)].map(([, time]) => Number(time))
  if (times.length < 3) throw new Error(`no ping was answered: ${stdout}`)
  return Math.max(...times.slice(1).map((time, index) => time - times[index]!))
}
