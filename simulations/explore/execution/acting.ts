import { accessKeyOf, fingerprintOf } from '../../../src/core/k3s/files.ts'
import type { K3sStep } from '../../../src/core/k3s/types.ts'
import { caOf, etcdMember } from '../site.ts'
import type { Machine, World } from './world.ts'
import { hasQuorum, planOf, runs } from './world.ts'

// What the steps of k3s do to a machine and to etcd, and checks of what must never happen (S3 to S6, S13, S14).

const clean = { ca: 0, dataGrant: 0, memberId: '', files: '', access: '' } as const

/** The world after a machine took this step. */
export function act(world: World, index: number, step: K3sStep): World {
  const machine = world.machines[index] as Machine
  const change = (to: Partial<Machine>, broken?: string): World =>
    changed({ ...world, broken: world.broken ?? broken }, index, to)
  switch (step.kind) {
    case 'make-authority': {
      const secrets = { caHash: caOf(step.grant), serverPassword: 's', agentPassword: 'w' }
      return change({ ca: step.grant, secrets: { grant: step.grant, secrets } })
    }
    case 'start': {
      const files = fingerprintOf(step.files)
      const access = accessKeyOf(step)
      return change({ unit: step.role, files, access }, startViolation(world, machine, step))
    }
    case 'configure':
      return change({ files: fingerprintOf(step.files), access: accessKeyOf(step) })
    case 'stop':
      return change({ unit: undefined })
    case 'clear':
      return change({ ...clean, unit: undefined }, clearViolation(world, machine))
    case 'promote':
      return runs(machine, machine.dataGrant, machine.memberId)
        ? (promoted(world, machine) ?? world)
        : change({}, `S6: ${machine.id} has a learner promoted that does not run`)
    case 'remove-member':
      return removed(world, machine.dataGrant, step.memberId)
    case 'restore':
    case 'prune-nodes':
      return change({}, `R1: ${machine.id} restores etcd without a request`)
    case 'kill':
      return change({}, `S27: ${machine.id} kills a k3s that does not hang`)
    case 'confirm-removal':
      // A removed member has its tombstone at once here.
      return world
  }
}

export function changed(world: World, index: number, to: Partial<Machine>): World {
  const machines = world.machines.with(index, { ...(world.machines[index] as Machine), ...to })
  return { ...world, machines }
}

function startViolation(
  world: World,
  machine: Machine,
  step: Extract<K3sStep, { kind: 'start' }>,
): string | undefined {
  const { header, body } = planOf(world, machine)
  const { record, dataGrant, ca, id } = machine
  const grant = header.grant?.number ?? 0
  const stated = world.initialised[grant]
  if (header.phase !== 'active' && step.allow === 'all') return `S14: ${id} opens its API before active`
  if (dataGrant !== 0 && dataGrant !== grant) return `S4: ${id} starts grant ${grant} on data of ${dataGrant}`
  if (ca !== 0 && ca !== grant) return `S4: ${id} starts grant ${grant} with the CA of ${ca}`
  if (step.role === 'server-init') {
    const may = header.phase === 'granted' && header.grant?.team[0] === id && record?.grant === grant
    if (!may) return `S3: ${id} makes a cluster that no grant allows`
    if (stated !== undefined)
      return `S3: ${id} makes the cluster of grant ${grant} again, after it announced it`
    return undefined
  }
  const expected = header.phase === 'active' ? body.caHash : stated?.caHash
  const joins = dataGrant === 0 && record?.secrets?.caHash !== expected
  return joins ? `S5: ${id} joins with a CA that nobody named` : undefined
}

function clearViolation(world: World, machine: Machine): string | undefined {
  const { dataGrant, memberId, id } = machine
  if (dataGrant === 0) return undefined
  const isActive = world.plans.some(
    ({ header }) => header.phase === 'active' && header.grant?.number === dataGrant,
  )
  const revoked = !isActive && (planOf(world, machine).header.grant?.number ?? 0) > dataGrant
  const listed = world.etcd[dataGrant]?.some((member) => member.id === memberId) === true
  return listed && !revoked
    ? `S13: ${id} puts data away that etcd still counts on (member ${memberId})`
    : undefined
}

function removed(world: World, grant: number, memberId: string): World {
  if (!hasQuorum(world, grant)) return world
  const members = (world.etcd[grant] ?? []).filter((member) => member.id !== memberId)
  return { ...world, etcd: { ...world.etcd, [grant]: members } }
}

/** Makes this machine's learner a voter; undefined if it has none, or etcd has no quorum. */
export function promoted(world: World, { dataGrant, memberId }: Machine): World | undefined {
  const before = world.etcd[dataGrant] ?? []
  if (!before.some(({ id, learner }) => id === memberId && learner) || !hasQuorum(world, dataGrant))
    return undefined
  const members = before.map((member) => ({ ...member, learner: false }))
  return { ...world, etcd: { ...world.etcd, [dataGrant]: members } }
}

/** A started server without data makes its etcd, or joins that of its grant as its only learner; undefined if it cannot now. */
export function enterEtcd(world: World, index: number): World | undefined {
  const machine = world.machines[index] as Machine
  const { unit, dataGrant, record, id, joins } = machine
  if (unit === undefined || unit === 'agent' || dataGrant !== 0 || record === undefined) return undefined
  const { grant } = record
  if (unit !== 'server-init' && !hasQuorum(world, grant)) return undefined
  const others = unit === 'server-init' ? [] : (world.etcd[grant] ?? [])
  if (others.some(({ learner }) => learner)) return undefined
  const member = {
    ...etcdMember(planOf(world, machine), id, `${grant}${id}${joins}`),
    learner: unit !== 'server-init',
  }
  const members = [...others, member].toSorted((a, b) => (a.id < b.id ? -1 : 1))
  const etcd = { ...world.etcd, [grant]: members }
  return changed({ ...world, etcd }, index, {
    ca: grant,
    dataGrant: grant,
    memberId: member.id,
    joins: joins + 1,
  })
}
