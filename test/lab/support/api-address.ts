import { fileURLToPath } from 'node:url'
import type { Lab } from '../../../src/lab/lab.ts'
import { isAlive } from '../../../src/lab/processes.ts'

/** An address of the lab's link that no host has by itself. */
export const apiAddress = '10.77.0.250'

/** The program that asks: runs on the host. */
const probe = fileURLToPath(new URL('../fixtures/api-probe.ts', import.meta.url))

/** Hosts that have the address on their link, whatever their agents say. */
export async function holdersOf(lab: Lab, address: string = apiAddress): Promise<readonly string[]> {
  const switchedOn = lab.hosts.filter(({ init }) => isAlive(init))
  const listed = await Promise.all(
    switchedOn.map(({ name }) => lab.exec(name, ['ip', '-4', 'address', 'show'])),
  )
  return switchedOn.flatMap(({ name }, index) =>
    listed[index]!.stdout.includes(`inet ${address}/`) ? [name] : [],
  )
}

/** Whether a host reaches a ready API with this kubeconfig. */
export async function apiAnswers(lab: Lab, host: string, kubeconfig: string): Promise<boolean> {
  const { code, stdout } = await lab.exec(host, [process.execPath, probe], kubeconfig)
  return code === 0 && stdout === '200'
}
