// Proves that no server takes the address of the API from another device, that one holds it once it is free, that another
// one takes it within seconds when the first loses its power or its agent, and that nobody holds it without a quorum of
// etcd. A worker asks there with the administrator's kubeconfig, as kubectl would.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { isAlive } from '../../../src/lab/processes.ts'
import { runInside } from '../../../src/lab/namespaces.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { type Said, statuses, until, withLab } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { apiAnswers, apiAddress, holdersOf } from '../support/api-address.ts'
import { labConfig } from '../support/config.ts'
import { isSkipped, skipNote } from '../support/obstacle.ts'

// keepalived can check nothing as an ordinary user.
const isRoot = process.getuid?.() === 0
const note = isRoot ? skipNote : ' (SKIPPED: needs root)'

export function addressOfApi(): void {
  it.skipIf(isSkipped || !isRoot)(`one address of the API moves between three servers${note}`, async () => {
    const config = labConfig('{expect: 4}', `  k3s: {api_address: ${apiAddress}}\n`)
    await withLab({ name: 'api-address', nodes: 4, config }, async (lab) => {
      const router = (verb: string): Promise<string> =>
        runInside({ ...lab.state, groups: [] }, ['ip', 'address', verb, `${apiAddress}/32`, 'dev', 'lab0'])
      await router('add')
      const awaited = await lab.await('active', { timeoutMs: 240_000 * timeFactor })
      expect(awaited.lacking).toEqual([])
      const roles = await statuses(lab)
      const servers = withRole(roles, 'control-plane')
      const [worker = ''] = withRole(roles, 'worker')
      const { stdout: kubeconfig } = await lab.exec(servers[0]!, ['muster', 'kubeconfig'])
      expect(kubeconfig).toContain(`https://${apiAddress}:6443`)

      await allReady(lab)
      await until(lab, 'the servers say that the router has the address', 30, (said) =>
        servers.every((host) => said.get(host)?.conditions.some(({ reason }) => reason === 'AddressInUse')),
      )
      // keepalived would take it after three advertisement intervals.
      await sleep(6_000)
      expect(await holdersOf(lab)).toEqual([])
      await router('del')

      /** Waits until one server holds the address and the worker reaches the API there. */
      const held = async (seconds: number, by: readonly string[]): Promise<string> => {
        const end = performance.now() + seconds * 1_000 * timeFactor
        for (;;) {
          const holders = await holdersOf(lab)
          const [holder = ''] = holders
          const isHeld = holders.length === 1 && by.includes(holder)
          if (isHeld && (await apiAnswers(lab, worker, kubeconfig))) return holder
          if (performance.now() > end) throw new Error(`not after ${seconds} s: held by ${holders.join()}`)
          await sleep(200)
        }
      }

      const first = await held(30, servers)
      await until(lab, 'all see who holds it', 30, (said) =>
        [...said.values()].every(({ apiAddress: seen }) => seen?.holder === first),
      )

      // Who comes back does not take it away. A server that is too busy loses it by itself, so it may take some tries.
      let holder = first
      let hasStayed = false
      for (let tries = 0; tries < 3 && !hasStayed; tries++) {
        const startedAt = performance.now()
        await lab.cutPower(holder)
        const next = await held(15, without(servers, holder))
        process.stdout.write(`moved in ${((performance.now() - startedAt) / 1_000).toFixed(1)} s\n`)
        await lab.start(holder)
        await allReady(lab)
        holder = await held(15, servers)
        hasStayed = holder === next
      }
      expect(hasStayed).toBe(true)

      await lab.kill(holder)
      await held(40, without(servers, holder))
      await lab.start(holder)
      await allReady(lab)
      const third = await held(15, servers)

      // One server of three remains, and it is the one that holds the address.
      await Promise.all(without(servers, third).map((host) => lab.cutPower(host)))
      await until(lab, 'nobody holds the address', 40, (said) => said.get(worker)?.apiAddress?.held === false)
      expect(await holdersOf(lab)).toEqual([])

      await Promise.all(without(servers, third).map((host) => lab.start(host)))
      await allReady(lab)
      await held(30, servers)
      expect(lab.hosts.every(({ init }) => isAlive(init))).toBe(true)
    })
  })
}

function withRole(said: Said, role: string): string[] {
  return [...said].flatMap(([host, { assignment }]) => (assignment?.role === role ? [host] : []))
}

function without(hosts: readonly string[], one: string): string[] {
  return hosts.filter((host) => host !== one)
}

async function allReady(lab: Lab): Promise<void> {
  await until(lab, 'all are ready', 120, (said) =>
    [...said.values()].every(({ conditions }) =>
      conditions.some(({ type, status }) => type === 'K3sReady' && status === 'true'),
    ),
  )
}
