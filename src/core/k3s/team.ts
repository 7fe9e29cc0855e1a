import { invariant } from '../model/invariant.ts'
import { assignmentOf } from '../model/plan.ts'
import type { K3sDecision, K3sStatements } from './decision.ts'
import { halt, areStartedVoters, progress, unitAlive, wait } from './decision.ts'
import { promotion } from './promotion.ts'
import type { K3sRecord } from './record.ts'
import { awaitRestore, restoreEtcd } from './restore.ts'
import type { SeenInput } from './unit.ts'
import { noteMembership, teamAddresses, toRole } from './unit.ts'

/** Decides from the grant until `active`: only the team acts. */
export function bootstrapTeam(input: SeenInput): K3sDecision {
  const { record, observation } = input
  const grant = input.plan.header.grant
  invariant(record !== undefined && grant !== null, 'a team has a grant and a record')
  const place = grant.team.indexOf(input.self)
  if (place === -1 && input.restore !== undefined) return awaitRestore(input, record)
  if (place === -1) {
    return wait(record, 'overlay', 'waiting for the initial servers to create the cluster')
  }
  if (assignmentOf(input.plan.body, input.self) === undefined) {
    return wait(record, 'chartered', 'waiting for an overlay address')
  }
  if (observation.tombstone) return halt(record, 'EtcdDataLost', 'this member was removed from etcd manually')
  const seen = noteMembership(input, record)
  return place === 0 ? initialise(input, seen) : join(input, seen, place)
}

/** Makes the CA, persists, starts k3s, and states the CA only when etcd has data on the disk and the API answers. */
function initialise(input: SeenInput, record: K3sRecord): K3sDecision {
  const { observation } = input
  const lost = record.secrets === null || observation.caHash === ''
  if (record.stated && (lost || !observation.hasEtcdData)) {
    return halt(
      record,
      'InitialiserLostData',
      'this node created the cluster, but its data is gone: other servers may have joined, so it is not created again',
    )
  }
  const unsure = observation.hasEtcdData || unitAlive(observation) ? undefined : askWhetherMade(input, record)
  if (unsure !== undefined) return unsure
  if (lost && input.restore !== undefined) return restoreEtcd(input, record, input.restore)
  if (record.secrets === null || lost) {
    return progress(record, 'k3s-starting', 'creating the certificate authority', {
      steps: [{ kind: 'make-authority', grant: record.grant }],
    })
  }
  if (observation.caHash !== record.secrets.caHash) {
    return halt(record, 'CaMismatch', 'the CA on this disk is not the one of this bootstrap attempt')
  }
  if (!input.overlayUp && !unitAlive(observation)) return waitForOverlay(record)
  if (input.restore !== undefined && !observation.hasEtcdData)
    return halt(record, 'InitialiserLostData', 'the restored data is gone from this disk')
  const role = observation.hasEtcdData ? 'server' : 'server-init'
  const marked = record.initialised ? record : { ...record, initialised: true }
  const { record: started, step } = toRole(input, marked, role, '')
  const bound = !started.stated && observation.hasEtcdData && observation.apiAnswers
  const persisted = bound ? { ...started, stated: true } : started
  const next = step ?? pruneNodes(input)
  return conclude(input, persisted, next === undefined ? [] : [next])
}

function pruneNodes({ observation, plan, restore }: SeenInput): K3sDecision['steps'][number] | undefined {
  if (observation.hasStaleNodes !== true || !observation.apiAnswers || observation.members === undefined)
    return undefined
  const keep = plan.body.assignments.map(({ name, address4 }) => ({ name, address: address4 }))
  const lost = plan.body.assignments
    .filter(({ nodeId }) => restore?.lost.includes(nodeId))
    .map(({ name }) => name)
  return { kind: 'prune-nodes', keep, lost }
}

/**
 * A disk that was restored to an older state has forgotten the cluster that it made, but those who joined it have not.
 * So all others of the team are asked first: without them there is no cluster anyway. If the team is a single server,
 * other voters are asked: they know whether its cluster became active.
 */
export function askWhetherMade(
  { joined, plan, self }: SeenInput,
  record: K3sRecord,
): K3sDecision | undefined {
  const { team = [] } = plan.header.grant ?? {}
  const { voters } = plan.header
  const others = (team.length > 1 ? team : voters).filter((node) => node !== self)
  if (others.some((node) => joined.get(node) === true)) {
    const message =
      'other servers have joined a cluster that this disk has no record of: it is not created again'
    return halt(record, 'InitialiserLostData', message)
  }
  const missing = others.filter((node) => !joined.has(node))
  const need = team.length > 1 ? others.length : Math.floor(voters.length / 2)
  const have = others.length - missing.length
  if (have >= need) return undefined
  const message = 'asking the other servers whether this cluster was created before'
  return wait(record, 'k3s-starting', message, { needWordFrom: missing })
}

/** The others start together after the statement of the initialiser. etcd admits one at a time, and k3s waits for that. */
function join(input: SeenInput, record: K3sRecord, place: number): K3sDecision {
  const { observation, initialised } = input
  const [first = ''] = input.plan.header.grant?.team ?? []
  if (initialised === undefined || initialised.grant !== record.grant) {
    const message = 'waiting for the first server to announce its certificate authority'
    return wait(record, 'k3s-starting', message)
  }
  if (record.secrets === null) {
    const message = 'requesting the k3s server token from the first server'
    return wait(record, 'k3s-starting', message, { needSecretsFrom: [first] })
  }
  if (
    record.secrets.caHash !== initialised.caHash ||
    (observation.caHash !== '' && observation.caHash !== initialised.caHash)
  ) {
    return halt(record, 'CaMismatch', "the CA on this machine does not match the first server's")
  }
  if (!observation.hasEtcdData && !unitAlive(observation)) {
    // An older disk does not remember that it joined: etcd does.
    const own = teamAddresses(input.plan)[place]
    const members = input.lists.find(({ from }) => from === first)?.members ?? []
    const listed = members.find((member) => member.address === own && member.name !== '')
    const memberId = record.memberId === '' ? listed?.id : record.memberId
    if (memberId !== undefined)
      return halt(record, 'EtcdDataLost', `etcd lists this node as ${memberId}, but its data is gone`)
    if (members.length === 0) return wait(record, 'k3s-starting', 'waiting for etcd on the first server')
  }
  if (!input.overlayUp && !unitAlive(observation)) return waitForOverlay(record)
  const { record: started, step } = toRole(input, record, 'server', first)
  const next = step ?? promotion(input, first)
  return conclude(input, started, next === undefined ? [] : [next])
}

/**
 * What a team member states: `initialised` once it is bound to the CA, and `ready` when etcd is exactly the team. One API
 * is enough for the workers to start, so only the first server waits for its own.
 */
function conclude(input: SeenInput, record: K3sRecord, steps: K3sDecision['steps']): K3sDecision {
  const { observation } = input
  const addresses = teamAddresses(input.plan)
  const exact = areStartedVoters(observation.members, addresses)
  const serves = observation.ready && observation.apiAnswers && observation.hasStaleNodes !== true
  const ready = exact && (serves || input.plan.header.grant?.team[0] !== input.self)
  const after = ready && !record.ready ? { ...record, ready } : record
  const caHash = record.secrets?.caHash ?? ''
  const say: K3sStatements = {
    ...(record.stated ? { initialised: { grant: record.grant, caHash } } : {}),
    ...(ready ? { ready: { grant: record.grant, caHash, members: observation.members ?? [] } } : {}),
  }
  const voters = (observation.members ?? []).filter((member) => !member.learner).length
  const note = describe(input, voters, addresses.length)
  if (ready) {
    const message = input.plan.header.epoch === 0 ? 'the initial servers are ready' : 'etcd is restored'
    return wait(after, 'k3s-joining', message, { say, steps })
  }
  const phase = observation.hasEtcdData && observation.apiAnswers ? 'k3s-joining' : 'k3s-starting'
  return wait(after, phase, note, { say, steps })
}

function describe({ observation }: SeenInput, voters: number, need: number): string {
  if (!unitAlive(observation)) return 'starting k3s'
  if (!observation.apiAnswers && observation.crashLooping)
    return 'k3s keeps crashing: `muster why` has the cause'
  if (!observation.apiAnswers) return `k3s is ${observation.unit}: waiting for its API`
  if (voters === 0) return 'waiting for etcd'
  if (voters < need) return `etcd has ${voters} of ${need} voting members`
  if (observation.hasStaleNodes === true) return 'deleting the Node objects of machines that are gone'
  return observation.ready
    ? "etcd's members differ from the initial servers"
    : 'waiting for the control plane'
}

/** k3s starts only when the overlay is up. */
export function waitForOverlay(record: K3sRecord): K3sDecision {
  return wait(record, 'overlay', 'waiting for the overlay network')
}
