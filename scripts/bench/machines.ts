import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { injectConfig } from '../../src/os/image/inject.ts'
import { vmHome } from '../../src/lab/vm/state.ts'
import { createVmLab, type VmLab } from '../../src/lab/vm/vm-lab.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import type { Figure } from './figures.ts'
import { testImageKey } from '../../test/support/image-key.ts'

/** Longest wait for a goal of the machines. */
const giveUpMs = 1_800_000

/** Tests that cut the power after every single write of an installation and an upgrade. */
const powerCutTests = [
  ['test/os/install/power-cut.spec.ts'],
  ['--config', 'vitest.system.config.ts', 'test/vm/every-prefix.system.ts'],
]

/**
 * Boots the image on emulated machines, `runs` times: one machine that installs itself and starts from its disk, then
 * three that become a cluster. Throws if they do not.
 */
export async function measureMachines(source: string, runs: number): Promise<readonly Figure[]> {
  const directory = mkdtempSync(join(tmpdir(), 'muster-bench-machines-'))
  // Also after ^C.
  const dismiss = reapAfterThisProcess(directory)
  const seconds = {
    install: [] as number[],
    firmware: [] as number[],
    agent: [] as number[],
    charter: [] as number[],
    cuts: [] as number[],
  }
  try {
    must([source, 'image', 'build', '--key', testImageKey(), '--out', directory])
    const iso = join(directory, 'muster.iso')
    for (let run = 0; run < runs; run++) {
      await withMachines(iso, 1, async (lab) => {
        await reach(lab, 'chartered')
        seconds.install.push(installSeconds(lab.console('m1')))
        await lab.cut('m1')
        const startedAt = performance.now()
        await lab.start('m1')
        await reach(lab, 'chartered')
        const uptime = Number.parseFloat(await output(lab, ['cat', '/proc/uptime']))
        seconds.firmware.push((performance.now() - startedAt) / 1_000 - uptime)
        // When the agent was ready, in microseconds on the clock of the machine's kernel.
        const ready = ['systemctl', 'show', '--value', '-p', 'ActiveEnterTimestampMonotonic', 'muster']
        seconds.agent.push(Number(await output(lab, ready)) / 1_000_000)
      })
      await withMachines(iso, 3, async (lab) => void seconds.charter.push(await reach(lab, 'chartered')))
      const begin = performance.now()
      process.env['MUSTER_TEST_EXHAUSTIVE'] = '1'
      for (const words of powerCutTests) must(['node_modules/vitest/vitest.mjs', 'run', ...words])
      seconds.cuts.push((performance.now() - begin) / 1_000)
    }
  } finally {
    rmSync(directory, { recursive: true, force: true })
    dismiss()
  }
  const most = (limit: number): NonNullable<Figure['goal']> => ({ of: 'p50', most: limit })
  return [
    { what: 'machine: installation', unit: 's', goal: most(15), values: seconds.install },
    { what: 'machine: firmware and boot loader', unit: 's', values: seconds.firmware },
    { what: 'machine: from the kernel to a running agent', unit: 's', goal: most(15), values: seconds.agent },
    {
      what: 'machines: three, from power-on to the charter',
      unit: 's',
      goal: most(240),
      values: seconds.charter,
    },
    { what: 'power cut after every write, all tests', unit: 's', goal: most(60), values: seconds.cuts },
  ]
}

/** Runs something on machines that start from this ISO. They end with it, and with this process, however that ends. */
export async function withMachines(
  iso: string,
  nodes: number,
  use: (lab: VmLab) => Promise<void>,
): Promise<void> {
  const inject = async (file: string, config: string): Promise<void> => injectConfig(file, config)
  const name = `bench-${nodes}`
  const dismiss = reapAfterThisProcess(vmHome.directoryOf(name))
  try {
    const lab = await createVmLab({ name, nodes, iso, inject })
    try {
      await use(lab)
    } finally {
      await lab.down()
    }
  } finally {
    dismiss()
  }
}

/** Waits for the goal, and returns the seconds since the machines were switched on. */
async function reach(lab: VmLab, goal: 'chartered'): Promise<number> {
  const { reached, failure, elapsedMs } = await lab.await(goal, { timeoutMs: giveUpMs })
  if (!reached) throw new Error(`the machines are not ${goal}: ${failure}`)
  return elapsedMs / 1_000
}

/** Time between the first and the last line of the installer, on the clock of the machine's kernel. */
function installSeconds(console: string): number {
  const times = [...console.matchAll(/\[ *([0-9.]+)\][^\n]*muster install: /g)].map(([, time]) =>
    Number(time),
  )
  return (times.at(-1) ?? Number.NaN) - (times[0] ?? Number.NaN)
}

async function output(lab: VmLab, command: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.exec('m1', command)
  if (code !== 0) throw new Error(`${command.join(' ')}: ${stderr}`)
  return stdout
}

function must(argv: readonly string[]): void {
  const { status } = spawnSync(process.execPath, argv, { stdio: ['ignore', 'ignore', 'inherit'] })
  if (status !== 0) throw new Error(`${argv.join(' ')} ended with ${status}`)
}
