// Five nodes shrink to three. The pods of a node that leaves move first, as their disruption budgets allow. Its Node
// object goes with it, so that a machine can be installed again under its name, and it keeps no secret of the cluster.
import { join } from 'node:path'
import { expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import type { Finished } from '../../../src/lab/run.ts'
import { type Said, statuses, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { oneEtcd } from '../support/etcd.ts'
import { eventually, hostsOf, isReady, kube, listOf, nodeOf, nodesReady } from '../support/kubernetes.ts'
import { placePod, podsRun } from '../support/pods.ts'
import type { Scenario } from '../support/scenarios.ts'
import { nothingIsLeft, passwordsOf, type Secret, secretsOf, secretsOn } from './secrets.ts'

const budgets = '/apis/policy/v1/namespaces/default/poddisruptionbudgets'

export function playDepartures(scenario: Scenario): void {
  let shared: readonly Secret[] = []
  let worker = ''

  scenario('a worker leaves when the disruption budgets of its pods allow it', async (lab) => {
    const formed = await ready(lab, 'five nodes', 5)
    await nodesReady(lab, formed)
    worker = hostsOf(formed, 'worker')[0] ?? ''
    const name = nameOf(formed, worker)
    const [server = ''] = hostsOf(formed, 'control-plane')
    shared = secretsOf(lab, server)
    const secrets = [...shared, ...passwordsOf(lab, [worker, server])]
    const found = secretsOn(lab, server, secrets).join()
    for (const { what } of shared) expect(found).toContain(what)
    await placePod(lab, 'web', name)
    await placePod(lab, 'db', name)
    await podsRun(lab, ['web', 'db'])
    const guard = { minAvailable: 1, selector: { matchLabels: { app: 'db' } } }
    await kube(lab, 'POST', budgets, { metadata: { name: 'db' }, spec: guard })
    const leaving = leave(lab, worker, '--drain-timeout', '1h')
    await until(lab, 'the drain waits for the budget', 60, (said) => {
      const [wait] = said.get(worker)?.waiting ?? []
      return wait?.for === 'drain' && /default\/db-\S+ \(.*disruption budget db needs 1/.test(wait.message)
    })
    expect((await statuses(lab)).get(worker)!.plan!.phase).toBe('active')
    expect((await nodeOf(lab, name))?.metadata.annotations?.['muster/drained']).toBe('leaving')
    await kube(lab, 'DELETE', `${budgets}/db`)
    expectDone(await leaving)
    await podsRun(lab, ['web', 'db'], [name])
    await nodeIsGone(lab, name)
    await nothingIsLeft(lab, worker, secrets)
  })

  scenario('a machine that is installed again gets its name back', async (lab) => {
    // With an empty disk, it is another machine for the cluster.
    const before = (await statuses(lab)).get(worker)?.nodeId
    await lab.wipe(worker)
    const said = await ready(lab, 'the machine is back', 5)
    expect(said.get(worker)!.nodeId).not.toBe(before)
    expect(nameOf(said, worker)).toBe(worker)
    await nodesReady(lab, said)
  })

  scenario('a worker takes the place of a server that leaves', async (lab) => {
    const before = await statuses(lab)
    const [host = ''] = hostsOf(before, 'control-plane')
    const secrets = [...shared, ...passwordsOf(lab, [host])]
    expectDone(await leave(lab, host))
    await nothingIsLeft(lab, host, secrets)
    await nodeIsGone(lab, nameOf(before, host))
    const left = await until(lab, 'three servers', 180, (said) => hostsOf(said, 'control-plane').length === 3)
    await oneEtcd(lab, left, 180)
    await lab.cutPower(host)
  })

  scenario('with one server instead of three, the others become plain workers', async (lab) => {
    const before = await ready(lab, 'four nodes', 4)
    const servers = hostsOf(before, 'control-plane')
    const apps = servers.map((host) => `on-${host}`)
    for (const host of servers) await placePod(lab, `on-${host}`, nameOf(before, host))
    await podsRun(lab, apps)
    await setSpec(lab, 'controlPlane=1')
    const said = await until(lab, 'one server', 300, (now) => hostsOf(now, 'control-plane').length === 1)
    await oneEtcd(lab, said, 180)
    await ready(lab, 'all run their role', 4)
    const workers = hostsOf(said, 'worker').map((host) => nameOf(said, host))
    await eventually(
      lab,
      () => 'workers have marks of a server, or take no pods',
      120,
      async () => {
        const all = await listOf(lab, '/api/v1/nodes')
        const plain = all.filter(
          ({ metadata, spec, status }) =>
            workers.includes(metadata.name) &&
            !/node-role|etcd\.k3s|muster\/drained|EtcdIsVoter/.test(
              JSON.stringify([metadata.labels, metadata.annotations, status?.conditions]),
            ) &&
            spec?.unschedulable !== true,
        )
        return plain.length === 3 ? plain : undefined
      },
    )
    await podsRun(lab, apps)
  })

  scenario('with three servers instead of one, workers become servers', async (lab) => {
    await setSpec(lab, 'controlPlane=3')
    const said = await until(lab, 'three servers', 400, (now) => hostsOf(now, 'control-plane').length === 3)
    await oneEtcd(lab, said, 300)
    await nodesReady(lab, await ready(lab, 'all run their role', 4))
  })

  scenario('a dead server is removed with its Node, comes back as a worker, and leaves', async (lab) => {
    const said = await statuses(lab)
    const [host = '', server = ''] = hostsOf(said, 'control-plane')
    const secrets = [...shared, ...passwordsOf(lab, [host])]
    await lab.cutPower(host)
    await until(lab, 'it is replaced', 300, (now) => hostsOf(now, 'control-plane').length === 3)
    let answer = ''
    await eventually(
      lab,
      () => `the order is refused: ${answer}`,
      180,
      async () => {
        const order = ['muster', 'node', 'remove', nameOf(said, host), '--operator-key', keyOf(lab)]
        const { code, stderr } = await lab.exec(server, order)
        answer = stderr
        return code === 0 ? true : undefined
      },
    )
    await nodeIsGone(lab, nameOf(said, host))
    await lab.start(host)
    expect((await ready(lab, 'it is back', 4)).get(host)?.assignment?.role).toBe('worker')
    const ofServers = shared.filter(({ what }) => !what.endsWith('muster-agent-token'))
    expect(secretsOn(lab, host, ofServers), 'a worker has no secret of servers').toEqual([])
    expectDone(await leave(lab, host))
    await nothingIsLeft(lab, host, secrets)
  })
}

function nameOf(said: Said, host: string): string {
  return said.get(host)?.assignment?.name ?? ''
}

function keyOf(lab: Lab): string {
  return join(lab.state.directory, 'operator.key')
}

async function setSpec(lab: Lab, ...settings: readonly string[]): Promise<void> {
  const [server = ''] = hostsOf(await statuses(lab), 'control-plane')
  expectDone(await lab.exec(server, ['muster', 'spec', 'set', ...settings, '--operator-key', keyOf(lab)]))
}

/** Takes a machine out, which waits for its pods and for a plan without it. */
function leave(lab: Lab, host: string, ...flags: readonly string[]): Promise<Finished> {
  return lab.exec(host, ['muster', 'node', 'leave', ...flags], '', { timeoutMs: 200_000 * timeFactor })
}

function expectDone({ code, stdout, stderr }: Finished): void {
  expect(code, stdout + stderr).toBe(0)
}

/** Waits until so many hosts run their role in an active cluster. */
function ready(lab: Lab, what: string, count: number): Promise<Said> {
  return until(lab, what, 300, (said) => [...said.values()].filter(isReady).length === count)
}

async function nodeIsGone(lab: Lab, name: string): Promise<void> {
  const isGone = async (): Promise<true | undefined> =>
    (await nodeOf(lab, name)) === undefined ? true : undefined
  await eventually(lab, () => `the Node ${name} is still there`, 180, isGone)
}
