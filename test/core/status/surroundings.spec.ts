// Proves that what goes wrong around a ready k3s raises a condition, and that `muster why` says what to do: a LAN that
// moves into the cluster's networks, a full disk, and etcd's alarms.
import { expect, it } from 'vitest'
import type { StatusInput } from '../../../src/core/status/types.ts'
import { why } from '../../../src/core/status/why.ts'
import { node } from '../planner/site.ts'
import { edited, inputOf, k3s, running, statusOf } from './support.ts'

const tell = (input: StatusInput): string => why(statusOf(input), 0).join('\n')

function onNetwork(network: string): StatusInput {
  const input = inputOf(running())
  const { facts } = input.view.members.find(({ record }) => record.nodeId === node(1))!.record
  return { ...input, view: edited(input.view, node(1), { facts: { ...facts, localNetworks: [network] } }) }
}

it.each([
  ['10.42.0.23/24', 'pod network'],
  ['10.43.7.1/24', 'service network'],
  ['10.144.0.9/24', 'overlay prefix'],
])('a LAN that moves to %s overlaps the %s', (network, what) => {
  expect(tell(onNetwork(network))).toMatch(
    new RegExp(`^AddressFree: The ${what} \\S+ overlaps ${network}.* Renumber`),
  )
})

it("a custom CNI's device is no LAN", () => {
  const input = onNetwork('10.42.0.1/24')
  const plan = structuredClone(input.plan)!
  Object.assign(plan.plan.body.spec.k3s, { flannelBackend: 'none' })
  expect(tell({ ...input, plan })).toBe('Nothing: this node is ready.')
})

it.each(['space', 'inodes'] as const)('a disk under k3s that lacks %s is named', (lacks) => {
  const fullDisk = { path: '/var/lib/rancher/k3s', lacks, freePercent: 2 }
  expect(tell(inputOf(running(), { k3s: { ...k3s, fullDisk } }))).toContain(
    `K3sDiskSpace: The file system of /var/lib/rancher/k3s has 2% of its ${lacks} free`,
  )
})

it.each([
  ['NOSPACE', 'systemctl restart k3s'],
  ['CORRUPT', 'replace that server'],
] as const)('the alarm %s of etcd is named with its server', (kind, advice) => {
  const site = running()
  const { name, address4: address } = site.plan!.body.assignments[1]!
  const members = [{ id: 'a1', name: 'member', address, learner: false }]
  const told = tell(inputOf(site, { k3s: { ...k3s, members, etcdAlarms: [{ kind, memberId: 'a1' }] } }))
  expect(told).toMatch(new RegExp(`^EtcdWritable: .*${kind} on ${name}\\..*${advice}`))
})
