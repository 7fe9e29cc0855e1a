import { readFileSync } from 'node:fs'
import { injectConfig } from '../../../src/os/image/inject.ts'
import type { Finished } from '../../../src/lab/run.ts'
import type { MachineObservation, VmGoal } from '../../../src/lab/vm/observe.ts'
import type { VmOptions } from '../../../src/lab/vm/up.ts'
import { vmDefaults } from '../../../src/lab/vm/up.ts'
import { createVmLab, type VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { etcdProbe, type EtcdSite } from '../../lab/support/etcd.ts'
import { hasPower, vmHome } from '../../../src/lab/vm/state.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { type Said } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'

/** How many times longer an emulated machine may take than one with KVM. */
const emulationFactor = { kvm: 1, tcg: 5 } as const

/** Longest pause between two observations of the machines. */
const restMsMax = 15_000

/** Options of ssh for an emulated machine, whose sshd can be silent for minutes while the machine is busy. */
export const patientSsh = '-o ConnectTimeout=300 -o ServerAliveCountMax=40'

/** Runs a test on emulated machines of its own, which are always removed afterwards. */
export async function withVms(
  options: Omit<VmOptions, 'inject'> & Partial<VmOptions>,
  test: (lab: VmLab) => Promise<void>,
): Promise<void> {
  const inject = async (iso: string, config: string): Promise<void> => injectConfig(iso, config)
  const dismiss = reapAfterThisProcess(vmHome.directoryOf(options.name ?? vmDefaults.name))
  const lab = await createVmLab({ inject, ...options })
  try {
    await test(lab)
  } finally {
    await lab.down()
    dismiss()
  }
}

/** Time-out in ms for something that takes at most `seconds` on a quiet machine with KVM. */
export function patienceMs(lab: VmLab, seconds: number): number {
  return seconds * 1_000 * timeFactor * emulationFactor[lab.state.settings.accelerator]
}

/** Waits for a goal. If it is not reached, throws with the machines' last console output. */
export async function reached(
  lab: VmLab,
  goal: VmGoal,
  seconds: number,
): Promise<readonly MachineObservation[]> {
  const awaited = await lab.await(goal, { timeoutMs: patienceMs(lab, seconds) })
  if (awaited.reached) return awaited.machines
  throw new Error(
    `not ${goal} after ${(awaited.elapsedMs / 1_000).toFixed(0)} s: ${awaited.failure}\n${lastWords(lab)}`,
  )
}

/** Waits until `done` returns a value. If it never does, throws with the machines' last console output. */
export async function vmUntil<T>(
  lab: VmLab,
  what: string,
  seconds: number,
  done: () => Promise<T | undefined> | T | undefined,
): Promise<T> {
  const end = performance.now() + patienceMs(lab, seconds)
  for (;;) {
    const startedAt = performance.now()
    const found = await done()
    if (found !== undefined) return found
    if (performance.now() > end) throw new Error(`${what}: not in time\n${lastWords(lab)}`)
    // The pause is long, because looking costs a machine work, but limited, because a silent one did no work.
    const restMs = Math.min(Math.max(1_000, 8 * (performance.now() - startedAt)), restMsMax)
    await new Promise((resolve) => setTimeout(resolve, restMs))
  }
}

/** What each machine's agent reports, by machine name. Machines whose agents do not answer are left out. */
export async function vmStatuses(lab: VmLab): Promise<Said> {
  const machines = await lab.status()
  return new Map(
    machines.flatMap(({ name, status }) => (status === undefined ? [] : [[name, status] as const])),
  )
}

/** Runs a command with time-outs that suit this machine's speed. */
export function vmExec(
  lab: VmLab,
  machine: string,
  command: readonly string[],
  { seconds = 120, ...more }: { seconds?: number; input?: string } = {},
): Promise<Finished> {
  return lab.exec(machine, command, {
    timeoutMs: patienceMs(lab, seconds),
    silenceMs: patienceMs(lab, 20),
    ...more,
  })
}

/** Runs a command that must succeed, and returns its output. */
export async function mustExec(
  lab: VmLab,
  machine: string,
  command: readonly string[],
  seconds = 120,
): Promise<string> {
  const { code, stdout, stderr } = await vmExec(lab, machine, command, { seconds })
  if (code !== 0) throw new Error(`${machine}: ${command.join(' ')}: exit ${code}: ${stderr || stdout}`)
  return stdout
}

/** The machines as a place where etcd runs. */
export function etcdSiteOf(lab: VmLab): EtcdSite {
  const program = readFileSync(etcdProbe, 'utf8')
  return {
    switchedOn: () => lab.machines.filter(hasPower).map(({ name }) => name),
    exec: (host, command) => vmExec(lab, host, command),
    probe: (host) =>
      vmExec(lab, host, ['node', '--input-type=module-typescript', '-', '/'], { input: program }),
  }
}

function lastWords(lab: VmLab): string {
  return lab.machines
    .map(({ name }) => `--- the last of ${name}'s console\n${lab.console(name, 25)}`)
    .join('\n')
}
