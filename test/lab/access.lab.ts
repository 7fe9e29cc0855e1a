// Proves with real agents who belongs to a cluster. The token alone lets nobody in, at the founding or afterwards; the
// operator lets machines in, and puts stolen ones out within a minute; a leaked token and a lost operator key are replaced.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect } from 'vitest'
import { callAgent } from '../../src/api/call.ts'
import { newNetwork } from '../../src/client/operator.ts'
import type { AccessResource } from '../../src/api/resources.ts'
import { address4Of } from '../../src/lab/addresses.ts'
import { labCloudConfig, withTokenAlone } from '../../src/lab/cloud-config.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { clustersOf, type Said, statuses, until } from '../support/site.ts'
import {
  configure,
  leaderOf,
  order,
  outWithinSeconds,
  pictureOf,
  shownFingerprint,
  tiesOf,
} from './support/gater.ts'
import { oneEtcd } from './support/etcd.ts'
import { eventually, hostsOf, isReady, nodesReady } from './support/kubernetes.ts'
import { oneLab } from './support/scenarios.ts'

const { token, operatorKey } = newNetwork({ name: 'access' })
const timers = 'promote_after: 5s, dead_after: 60s, boot_grace: 10s'
const site = { token, controlPlane: 3, mdns: true, peers: [] }
const config = `${labCloudConfig({ ...site, expect: 5, admission: 'approve' })}  timers: {${timers}}\n`
const founders = ['h1', 'h2', 'h3', 'h4', 'h5']

describe('a site whose operator lets machines in', () => {
  const scenario = oneLab({ name: 'access', nodes: 6, config, startAgents: false })
  /** Hosts that belong to the cluster, and those that were banned. */
  let inside = founders
  let banned: readonly string[] = []
  let etcd = ''

  scenario('founding machines follow no stranger, and found a cluster when he let them in', async (lab) => {
    writeFileSync(operatorKeyOf(lab.state), `${operatorKey.privateKeyText}\n`, { mode: 0o600 })
    // Somebody found the token, was here first, and has a cluster. Its charter is enough to follow it.
    const alone = labCloudConfig({ ...site, expect: 1, controlPlane: 1 })
    configure(lab, 'h6', `${alone}  k3s: {enabled: false}\n`)
    await lab.start('h6')
    await until(lab, 'a stranger has a cluster', 90, (said) => clustersOf(said).size === 1)
    await Promise.all(founders.map((host) => lab.start(host)))
    await until(lab, 'they see it, and do not follow', 90, (said) =>
      founders.every((host) =>
        said
          .get(host)
          ?.conditions.some(({ type, reason }) => type === 'PlanTrusted' && reason === 'OpenCluster'),
      ),
    )
    const fingerprints = await Promise.all(founders.map((host) => shownFingerprint(lab, host)))
    expect(new Set(fingerprints).size).toBe(5)
    await order(lab, 'h1', ['node', 'admit', ...fingerprints.map(String)])
    const formed = await whole(lab, 'their own cluster', founders)
    expect(clustersOf(formed).size).toBe(2)
    expect(clustersOf(only(formed, founders)).size).toBe(1)
    await lab.cutPower('h6')
    etcd = await oneEtcd(lab, only(formed, founders))
  })

  scenario(
    'a machine with the token alone changes nothing, and comes in with its fingerprint',
    async (lab) => {
      const [server = ''] = hostsOf(await statuses(lab), 'control-plane')
      const before = await pictureOf(lab, server)
      configure(lab, 'h6', withTokenAlone(config))
      await lab.wipe('h6')
      await until(lab, 'it says why it waits', 60, (said) => isOutside(said, 'h6'))
      // Whoever may come in would have a place by then.
      await sleep(10_000)
      expect(await pictureOf(lab, server)).toBe(before)
      expect((await statuses(lab)).get('h6')).toMatchObject({ plan: null, assignment: null })
      expect((await lab.exec('h6', ['muster', 'kubeconfig'])).code).toBe(3)
      const fingerprint = await shownFingerprint(lab, 'h6')
      expect((await lab.exec(server, ['muster', 'access'])).stdout).toContain(`${fingerprint}`)
      await order(lab, server, ['node', 'admit', `${fingerprint}`])
      inside = [...founders, 'h6']
      await nodesReady(lab, await whole(lab, 'it is in', inside))
    },
  )

  scenario('a banned server is out within a minute, and another machine takes its place', async (lab) => {
    const said = await statuses(lab)
    const leader = await leaderOf(lab, said, 'h1')
    const [victim = ''] = hostsOf(said, 'control-plane').filter((host) => host !== leader)
    await ban(lab, said, [victim])
  })

  scenario('so are the leader and another machine at once', async (lab) => {
    const said = await statuses(lab)
    const leader = await leaderOf(lab, said, inside[0]!)
    // One of three servers may go.
    const role = said.get(leader)?.assignment?.role === 'worker' ? 'control-plane' : 'worker'
    const [other = ''] = hostsOf(said, role).filter((host) => host !== leader)
    await ban(lab, said, [leader, other])
  })

  scenario('a leaked token lets nobody in any more, and every member stays', async (lab) => {
    const [first = '', second = '', off = ''] = inside
    const [thief = '', newcomer = ''] = banned
    await order(lab, first, ['admission', 'voucher'])
    await lab.cutPower(off)
    const printed = (await order(lab, first, ['token', 'rotate'])).trim()
    // The thief's machine has a new key, the old file, and the address of a member: by itself it would find nobody.
    const { index } = lab.hosts.find(({ name }) => name === second)!
    configure(lab, thief, `${withTokenAlone(config)}  peers: [${address4Of(index)}]\n`)
    await lab.wipe(thief)
    await until(
      lab,
      'the old token is refused',
      60,
      (said) =>
        said
          .get(thief)
          ?.conditions.some(({ type, reason }) => type === 'AccessGranted' && reason === 'TokenRotated') ===
        true,
    )
    const { guests } = await callAgent<AccessResource>(lab.socket(second), 'GET', '/v1/access')
    expect(guests).toEqual([])

    await lab.start(off)
    await whole(lab, 'who was off is back', inside)
    const present = { ...site, token: printed, expect: 5 }
    configure(lab, newcomer, labCloudConfig(present))
    await lab.wipe(newcomer)
    await until(lab, 'the new token is not enough', 60, (said) => isOutside(said, newcomer))
    const voucher = (await order(lab, second, ['voucher', 'new', '--machines', '1'])).trim()
    configure(lab, newcomer, labCloudConfig({ ...present, voucher }))
    await lab.restart(newcomer)
    inside = [...inside, newcomer]
    await whole(lab, 'it has a voucher too', inside)

    // The files of the others still have the old one.
    await Promise.all(inside.map((host) => lab.restart(host)))
    const said = only(await whole(lab, 'all are back after a restart', inside), inside)
    expect(await oneEtcd(lab, said)).toBe(etcd)
    await lab.cutPower(thief)
  })

  scenario('a second operator key takes over from the first', async (lab) => {
    const [host = ''] = inside
    const second = join(lab.state.directory, 'second.key')
    expect((await lab.exec(host, ['muster', 'key', 'new', second])).code).toBe(0)
    await order(lab, host, ['operator', 'add', second])
    await order(lab, host, ['spec', 'set', 'timers.promote_after=7s'], second)
    await order(lab, host, ['operator', 'remove', operatorKeyOf(lab.state), '--keep-keys'], second)
    const late = [
      'muster',
      'spec',
      'set',
      'timers.promote_after=8s',
      '--operator-key',
      operatorKeyOf(lab.state),
    ]
    const refused = await lab.exec(host, late)
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('ERR_OPERATOR_KEY') })
    await order(lab, host, ['spec', 'set', 'timers.promote_after=8s'], second)
  })

  /** Bans machines that are on, and waits until nothing joins them to the others, which are whole again. */
  async function ban(lab: Lab, said: Said, out: readonly string[]): Promise<void> {
    const rest = inside.filter((host) => !out.includes(host))
    const [on = ''] = rest
    // Each of them has a link, the overlay, and the API at four addresses; servers are in etcd.
    expect((await tiesOf(lab, said, out)).length).toBeGreaterThan(6 * out.length)
    await order(lab, on, [
      'node',
      'ban',
      '--keep-keys',
      ...out.map((host) => said.get(host)!.assignment!.name),
    ])
    let ties: readonly string[] = []
    await eventually(
      lab,
      () => `they are still there: ${ties.join('; ')}`,
      outWithinSeconds,
      async () => ((ties = await tiesOf(lab, said, out)).length === 0 ? true : undefined),
    )
    await Promise.all(out.map((host) => lab.cutPower(host)))
    inside = rest
    banned = [...banned, ...out]
    const now = await whole(lab, 'the others are whole', rest)
    expect(await oneEtcd(lab, now, 180)).toBe(etcd)
    await nodesReady(lab, now)
  }
})

/** Whether a host has seen a cluster, and waits to be let in. */
function isOutside(said: Said, host: string): boolean {
  return said.get(host)?.waiting[0]?.for === 'admission'
}

/** Reports of these hosts alone. */
function only(said: Said, hosts: readonly string[]): Said {
  return new Map([...said].filter(([host]) => hosts.includes(host)))
}

/** Waits until these hosts, and no others, are one cluster with three servers, and all run their role. */
function whole(lab: Lab, what: string, hosts: readonly string[]): Promise<Said> {
  return until(lab, what, 300, (said) => {
    const members = only(said, hosts)
    const plans = new Set([...members.values()].map(({ plan }) => plan?.hash))
    return (
      members.size === hosts.length &&
      plans.size === 1 &&
      [...members.values()].every(isReady) &&
      hostsOf(members, 'control-plane').length === 3
    )
  })
}
