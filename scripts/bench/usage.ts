import { basename } from 'node:path'
import type { Lab } from '../../src/lab/lab.ts'
import { commandLineOf, descendantsOf } from '../../src/lab/processes.ts'
import { readIfPossible } from '../../src/system/files.ts'
import { statFields } from '../../src/system/processes.ts'

/** Of long-lived processes, with the children that they have waited for. */
export interface Usage {
  readonly cpuSeconds: number
  readonly writtenMB: number
}

type Part = 'agent' | 'forwarder' | 'firewall' | 'kubernetes'

const ticksPerSecond = 100

/** What muster and Kubernetes use on all hosts during some work. Pods and the double of k3s count for neither. */
export async function usageDuring(
  lab: Lab,
  work: () => Promise<unknown>,
): Promise<Record<'muster' | 'kubernetes', Usage>> {
  const processes = pidsOf(lab).flatMap((pid) => {
    const [part, before] = [partOf(commandLineOf(pid)), usageOf(pid)]
    return part === undefined || before === undefined ? [] : { pid, part, before }
  })
  await work()
  const sums = { muster: { cpuSeconds: 0, writtenMB: 0 }, kubernetes: { cpuSeconds: 0, writtenMB: 0 } }
  for (const { pid, part, before } of processes) {
    const [sum, after] = [sums[part === 'kubernetes' ? part : 'muster'], usageOf(pid)]
    if (after === undefined && part === 'agent') throw new Error('an agent has ended during the measurement')
    if (after === undefined) continue
    sum.cpuSeconds += after.cpuSeconds - before.cpuSeconds
    // It writes only to /run, which is in memory except in a lab.
    if (part !== 'forwarder') sum.writtenMB += after.writtenMB - before.writtenMB
  }
  return sums
}

export function kubernetesPids(lab: Lab): number[] {
  return pidsOf(lab).filter((pid) => partOf(commandLineOf(pid)) === 'kubernetes')
}

function pidsOf(lab: Lab): number[] {
  return lab.hosts.flatMap(({ init }) => descendantsOf(init.pid))
}

function partOf([program = '', script = '', command, ...rest]: readonly string[]): Part | undefined {
  if (/^(k3s|kube|etcd|containerd)/.test(basename(program))) return 'kubernetes'
  if (script.endsWith('.js') && (command === 'agent' || command === 'forwarder')) return command
  return rest.at(-1)?.endsWith('firewall.nft') ? 'firewall' : undefined
}

function usageOf(pid: number): Usage | undefined {
  const [ticks, io] = [statFields(pid)?.slice(11, 15), readIfPossible(`/proc/${pid}/io`)]
  if (ticks === undefined || io === undefined) return undefined
  return {
    cpuSeconds: ticks.reduce((sum, each) => sum + Number(each), 0) / ticksPerSecond,
    writtenMB: Number(/^write_bytes: (\d+)/m.exec(io)?.[1]) / 1e6,
  }
}
