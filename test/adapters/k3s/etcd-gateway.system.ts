// Proves that etcd keeps a leader while one restarts or is removed, and that its alarms are seen: real etcd processes on loopback addresses, whose election
// time-out is longer than the test.
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { EtcdGateway } from '../../../src/adapters/k3s/etcd-gateway.ts'
import { callEtcd } from '../../../src/adapters/k3s/etcd-remote.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import type { Host } from '../../../simulations/k3s-contract/harness.ts'
import {
  agentPassword,
  missingTools,
  password,
  Site,
  until,
} from '../../../simulations/k3s-contract/harness.ts'
import { ask } from '../../../simulations/k3s-contract/http.ts'
import { read } from '../../../simulations/k3s-contract/process.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { timeFactor } from '../../support/time-factor.ts'

const can = missingTools === ''
const longMs = 120_000 * timeFactor

function post(host: Host, path: string, body: object): ReturnType<typeof ask> {
  const file = (name: string): string => read(join(host.data, 'server/tls/etcd', name)) ?? ''
  return ask(`https://${host.address}:2382/v3/maintenance/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    ca: file('server-ca.crt'),
    cert: file('client.crt'),
    key: file('client.key'),
  })
}

/** What a host's etcd says of itself, as decimal ids. */
async function statusOf(host: Host): Promise<{ readonly own: string; readonly leader: string }> {
  const answer = await post(host, 'status', {})
  const status = JSON.parse(answer.body) as { header: { member_id: string }; leader?: string }
  return { own: status.header.member_id, leader: status.leader ?? 'nobody' }
}

it.skipIf(!can)(
  `a leader hands over before a restart, and to the server that removes it${can ? '' : ` (NOT RUN: ${missingTools} missing)`}`,
  { timeout: longMs },
  async () => {
    await using site = new Site()
    reapAfterThisProcess(site.directory)
    const flags = ['--token', password, '--agent-token', agentPassword]
    const patient = ['--etcd-arg', 'election-timeout=50000', '--etcd-arg', 'heartbeat-interval=1000']
    const [leader, remover, other] = [site.host('a'), site.host('b'), site.host('c')]
    leader.start('server', '--cluster-init', ...flags)
    await leader.ready()
    for (const host of [remover, other]) host.start('server', '--server', leader.url, ...flags, ...patient)
    await leader.voters(3)
    await Promise.all([remover.ready(), other.ready()])
    const { own } = await statusOf(leader)
    expect((await statusOf(remover)).leader).toBe(own)

    const gatewayOf = (host: Host): EtcdGateway =>
      new EtcdGateway({ ...layoutUnder(''), tls: join(host.data, 'server/tls') }, host.address)
    const gateway = gatewayOf(remover)
    await gateway.handOver()
    expect((await statusOf(leader)).leader, 'a follower changes nothing').toBe(own)
    await gatewayOf(leader).handOver()
    const { leader: successor } = await statusOf(leader)
    expect([(await statusOf(remover)).own, (await statusOf(other)).own]).toContain(successor)
    await post(successor === (await statusOf(other)).own ? other : remover, 'transfer-leadership', {
      targetID: own,
    })
    await until('it leads again', async () => (await statusOf(remover)).leader === own)

    // etcd refuses until its members have been connected for some seconds.
    await until('it is removed', async () => (await gateway.remove(BigInt(own).toString(16))) === undefined)
    const after = await statusOf(remover)
    expect(after.leader).toBe(after.own)
    expect(await gateway.members()).toHaveLength(2)

    expect(await gateway.alarms()).toEqual([])
    const memberID = (await statusOf(other)).own
    await post(remover, 'alarm', { action: 'ACTIVATE', alarm: 'NOSPACE', memberID })
    await post(remover, 'alarm', { action: 'ACTIVATE', alarm: 'CORRUPT' })
    expect(new Set(await gateway.alarms())).toEqual(
      new Set([
        { kind: 'NOSPACE', memberId: BigInt(memberID).toString(16) },
        { kind: 'CORRUPT', memberId: '0' },
      ]),
    )
  },
)

it('a leader that does not answer keeps nobody waiting', async () => {
  const refusal = await callEtcd('127.99.99.99', 'Maintenance/MoveLeader', 1n, { ca: '', cert: '', key: '' })
  expect(refusal).toContain('ECONNREFUSED')
})
