import { firstAccess, presentedTicket } from '../model/access.ts'
import { overlaps } from '../addresses/prefix.ts'
import { shortId, sortedIds } from '../model/ids.ts'
import { announced, levelMax, levelMin } from '../model/level.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan, PlanBody } from '../model/plan.ts'
import { bodyHash } from '../model/plan-hash.ts'
import type { Admitted } from './access.ts'
import { admitNewcomers, changedAccess } from './access.ts'
import type { CharterInput, CharterResult, PlannedMember } from './context.ts'
import { isPresent } from './context.ts'
import { withProvenance, withTeam } from './draft.ts'
import { candidate, serverBlocker } from './fitness.ts'
import { withLanAddresses } from './lan.ts'
import { enrol } from './newcomers.ts'
import { chooseTeam } from './team.ts'
import { chooseHome } from './together.ts'
import { charterVoters } from './voters.ts'
import { overlapOf } from './overlap.ts'
import { clockHint, expirySentence } from './voucher-expiry.ts'

/**
 * Makes generation 0: the voters, and a name, addresses and a role for every machine that is known now. Its control
 * plane is the team to which the next plan will most likely give the grant.
 */
export function planCharter(input: CharterInput): CharterResult {
  const { spec, crypto, clusterId, view } = input
  const promisers = sortedIds(input.promisers)
  const members = membersById(view)
  if (promisers.length === 0) {
    return {
      kind: 'refused',
      reason: 'NoVoters',
      message: 'No node has offered its vote yet.',
      hint: 'No action is needed: muster retries automatically.',
    }
  }
  const overlap = overlapFound(input)
  if (overlap !== undefined) return overlap

  const present = view.members.filter(isPresent).map((member) => member.record.nodeId)
  const known = view.members.map(({ record }) => record)
  const tooOld = known.filter(
    (record) => levelIn(record) < levelMin && [...present, ...promisers].includes(record.nodeId),
  )
  if (tooOld.length > 0) return olderMachines(tooOld)
  // A machine that is absent now may come back, and can join unless it is too old.
  const level = Math.min(levelMax, ...known.map((record) => Math.max(levelMin, levelIn(record))))
  if (spec.lan !== undefined && level < 6)
    return olderMachines(
      known.filter((record) => levelIn(record) < 6),
      '0.6.0',
    )
  const initialAccess = firstAccess(input.operatorKey, input.admission)
  const admission = admitNewcomers(
    {
      access: initialAccess,
      networkId: input.networkId,
      retired: [],
      crypto,
      clock: input.clock,
      recordOf: (id) => members.get(id)?.record,
    },
    [...promisers, ...sortedIds(present).filter((id) => !promisers.includes(id))],
  )
  const outside = admission.refused.find(({ node }) => promisers.includes(node))
  const admitted = promisers.filter((id) => admission.nodes.includes(id))
  // More nodes may have a voucher than it is for. The surplus waits, and does not block the others.
  if (outside !== undefined && admitted.length < (input.quorum ?? promisers.length))
    return notLetIn(outside, input)
  const nodeIds = sortedIds(admission.nodes)
  const roster = {
    assignments: [],
    retired: [],
    held: [],
    prefix4: spec.addresses.ipv4,
    prefix6: input.prefix6,
  }
  const enrolment = enrol(roster, nodeIds, view, crypto)
  if (enrolment.unserved.length > 0) {
    return {
      kind: 'refused',
      reason: 'AddressPoolFull',
      message: `The overlay prefix ${spec.addresses.ipv4} has no address for ${enrolment.unserved.length} of ${nodeIds.length} nodes.`,
      hint: 'Set a larger prefix in addresses.ipv4 on all nodes, for example 10.144.0.0/16.',
    }
  }

  const factsOf = (id: string) => members.get(id)?.record.facts
  const canServe = (id: string): boolean => {
    const facts = factsOf(id)
    return facts !== undefined && serverBlocker(facts) === undefined
  }
  const candidateOf = (id: string) =>
    candidate(id, members.get(id)?.record, spec.k3s.version, clusterId, crypto)
  const { controlPlane } = spec
  const nodes = nodeIds.map(candidateOf)
  const isAtHome = chooseHome({ view, controlPlane, nodes, promisers: admitted, canServe })
  const voters = charterVoters(admitted.filter(isAtHome).map(candidateOf), canServe)
  const team = chooseTeam({
    eligible: nodes.filter(({ id }) => canServe(id) && isAtHome(id)),
    voters,
    controlPlane,
    chosenBefore: [],
  })

  const first: PlanBody = {
    spec,
    operatorKey: input.operatorKey,
    operatorSerial: 0,
    prefix6: input.prefix6,
    caHash: '',
    assignments: withTeam(withLanAddresses(spec.lan, enrolment, roster, view), team ?? []),
    retired: [],
    access: changedAccess(initialAccess, admission),
    passes: admission.passes,
    rollout: null,
    evidence: [],
  }
  const { body, ...baseline } = withProvenance(first, first, crypto)
  const plan: ClusterPlan = {
    header: {
      level,
      ...baseline,
      networkId: input.networkId,
      epoch: 0,
      generation: 0,
      parentHash: '',
      clusterId,
      phase: 'chartered',
      voters,
      grant: null,
      openChange: null,
      bodyHash: bodyHash(body, crypto),
    },
    body,
  }
  return { kind: 'plan', plan }
}

function notLetIn(
  { node, fault }: Admitted['refused'][number],
  { view, clock }: CharterInput,
): CharterResult {
  const record = membersById(view).get(node)?.record
  const who = `Node ${record?.facts.hostname ?? shortId(node)} cannot bootstrap the cluster`
  const refused = { kind: 'refused', reason: 'NotLetIn' } as const
  const admit = 'it with `muster node admit`, or put a new voucher into the configuration of all machines.'
  if (fault !== 'voucher-over') {
    const why = fault === 'voucher-full' ? 'its voucher is used up' : 'it is not admitted'
    return { ...refused, message: `${who}: ${why}.`, hint: `Admit ${admit}` }
  }
  const until = record && presentedTicket(record)?.voucher?.until
  return {
    ...refused,
    message: `${who}. ${expirySentence(until, clock)}`,
    hint: `${clockHint} Otherwise admit ${admit}`,
  }
}

function levelIn({ facts }: PlannedMember['record']): number {
  return announced(facts.version).level
}

/** The charter waits, because its level decides some settings of k3s permanently. */
function olderMachines(older: readonly PlannedMember['record'][], needed = '0.5.0'): CharterResult {
  return {
    kind: 'refused',
    reason: 'OlderMachines',
    message: `${older.map(({ facts }) => facts.hostname).join(', ')} cannot take part yet: muster is older than ${needed} there, or a new image has not passed its health check.`,
    hint: 'Upgrade muster there, or wait until the new image has passed its health check.',
  }
}

const prefixHint =
  '`muster.k3s.cluster_cidr` is for pods, `muster.k3s.service_cidr` for Services, and `muster.addresses.ipv4` for the overlay. There is no cluster yet to roll that out, so run `muster iso` and reinstall the machines, or edit the configuration on each and reboot it.'

function overlapFound(input: CharterInput): CharterResult | undefined {
  const { ipv4 } = input.spec.addresses
  // The records of machines that are gone remain. Their networks must not be ruled out forever.
  for (const { record, liveness } of input.view.members) {
    if (liveness === 'dead' || liveness === 'left') continue
    const overlap = overlapOf(input.spec, record.facts.localNetworks)
    if (overlap === undefined) continue
    return {
      kind: 'refused',
      reason: 'AddressOverlap',
      message: `${overlap}, a local network of ${record.facts.hostname} (${shortId(record.nodeId)}).`,
      hint: `Renumber that network, or choose another prefix: ${prefixHint}`,
    }
  }
  const { clusterCidr, serviceCidr } = input.spec.k3s
  const own = overlaps(
    ipv4,
    [clusterCidr, serviceCidr].flatMap((cidrs) => cidrs.split(',')),
  )[0]
  if (own === undefined) return undefined
  return {
    kind: 'refused',
    reason: 'AddressOverlap',
    message: `The overlay prefix ${ipv4} overlaps ${own}, which k3s uses for pods or services.`,
    hint: `Choose prefixes that do not overlap: ${prefixHint}`,
  }
}
