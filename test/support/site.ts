import { fileURLToPath } from 'node:url'
import type { StatusResource } from '../../src/api/resources.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { createLab } from '../../src/lab/lab.ts'
import type { Finished } from '../../src/lab/run.ts'
import { labHome } from '../../src/lab/state.ts'
import type { LabOptions } from '../../src/lab/up.ts'
import { labDefaults } from '../../src/lab/up.ts'
import { reapAfterThisProcess } from './reaper.ts'
import { timeFactor } from './time-factor.ts'

/** What each host reports, by host name. */
export type Said = ReadonlyMap<string, StatusResource>

/**
 * The bundle that the labs' agents run, as on a real machine. It starts faster than the source, and it is in this tree
 * to find its native module.
 */
export const bundle: string = fileURLToPath(new URL('../../.cache/lab/muster.js', import.meta.url))

/** Path of the real k3s that `npm run test:lab -- --k3s PATH` names; undefined: labs run the contract double. */
export const realK3s: string | undefined = process.env['MUSTER_TEST_K3S']

/** How the labs of tests run: with the bundle, and with the k3s that was asked for. */
export const labProgram: LabOptions = {
  program: [process.execPath, bundle],
  commandTimeoutMs: 60_000 * timeFactor,
  ...(realK3s === undefined ? {} : { k3s: realK3s }),
}

/** Runs a test on a lab of its own. The lab is always removed afterwards, even if the test is killed. */
export async function withLab(options: LabOptions, test: (lab: Lab) => Promise<void>): Promise<void> {
  const dismiss = reapAfterThisProcess(labHome.directoryOf(options.name ?? labDefaults.name))
  const lab = await createLab({ ...labProgram, ...options })
  try {
    await test(lab)
  } finally {
    await lab.down()
    dismiss()
  }
}

/** What each host reports, by host name. Hosts whose agents do not answer are left out. */
export async function statuses(lab: Lab): Promise<Said> {
  const hosts = await lab.status()
  return new Map(
    hosts.flatMap((host) => (host.status === undefined ? [] : [[host.name, host.status] as const])),
  )
}

/** Waits until `done` is true for what the hosts report. If it never is, throws with their last reports and logs. */
export async function until(
  lab: Lab,
  what: string,
  seconds: number,
  done: (said: Said) => boolean,
): Promise<Said> {
  const end = performance.now() + seconds * 1_000 * timeFactor
  for (;;) {
    const said = await statuses(lab)
    if (done(said)) return said
    if (performance.now() > end) throw new Error(`${what}: not after ${seconds} s\n${whatTheySay(lab, said)}`)
    await new Promise((resolve) => setTimeout(resolve, 500))
  }
}

/** The last reports and logs of all hosts, for the error of a wait. */
export function whatTheySay(lab: Lab, said: Said): string {
  const words = [...said].map(
    ([name, status]) =>
      `${name}: ${status.phase} ${status.plan?.phase ?? 'no plan'} ${status.note} ${status.waiting[0]?.message ?? ''}`,
  )
  const logs = lab.hosts.map(({ name }) => `-- the last of ${name}'s log\n${lab.log(name, 8)}`)
  return [...words, ...logs].join('\n')
}

/** Ids of the clusters of which any host has a plan. One lab must never have two. */
export function clustersOf(said: Said): ReadonlySet<string> {
  return new Set(
    [...said.values()].flatMap((status) => (status.plan === null ? [] : [status.plan.clusterId])),
  )
}

/** Role, name and addresses of every host, for comparing before and after. */
export function rolesOf(said: Said): ReadonlyMap<string, string> {
  return new Map(
    [...said].map(([name, { nodeId, assignment }]) => [
      name,
      `${nodeId} ${assignment?.role} ${assignment?.name} ${assignment?.address4} ${assignment?.address6}`,
    ]),
  )
}

/** Something on whose hosts commands can run: a lab of namespaces, or of emulated machines. */
export interface Reachable {
  exec(host: string, command: readonly string[]): Promise<Finished>
}

/** Whether `from` reaches an overlay address. */
export async function pings(lab: Reachable, from: string, address: string): Promise<boolean> {
  for (let attempt = 0; attempt < 5; attempt++) {
    const { code } = await lab.exec(from, ['ping', '-c', '1', '-W', '2', address])
    if (code === 0) return true
  }
  return false
}

/** Ordered pairs of hosts that cannot reach each other over the overlay, with the address. */
export async function silentPairs(lab: Reachable, said: Said): Promise<readonly string[]> {
  const silent: string[] = []
  for (const from of said.keys()) {
    for (const [to, { assignment }] of said) {
      for (const address of [assignment?.address4, assignment?.address6]) {
        if (from === to || address === undefined) continue
        if (!(await pings(lab, from, address))) silent.push(`${from} to ${to} at ${address}`)
      }
    }
  }
  return silent
}
