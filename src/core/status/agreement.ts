import { overlaps } from '../addresses/prefix.ts'
import { sameSetting } from '../consensus/terms.ts'
import { backupKeys } from '../backups/shown.ts'
import { shownKeys } from '../model/access.ts'
import { compareIds } from '../model/ids.ts'
import { announced, levelMax, levelMin, levelOf } from '../model/level.ts'
import type { MemberView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import { describeBootstrap } from '../model/spec.ts'
import { isHalt } from '../k3s/decision.ts'
import { overlapOf } from '../planner/overlap.ts'
import { isOutside } from './admission.ts'
import { type ConditionDraft, draft } from './condition-log.ts'
import type { StatusInput } from './types.ts'
import { are, counted, listed, missedOrHere, namesOf } from './phrases.ts'

// Conditions that compare this machine with the others.

const outsideText = 'Settings are not compared until this machine is admitted.'

/** Machines that must agree with this one: not those that have left or were removed. */
function others(input: StatusInput): readonly MemberView[] {
  return missedOrHere(input).filter(
    ({ record, liveness }) =>
      record.nodeId !== input.self && liveness !== 'left' && !input.gater.banned.includes(record.nodeId),
  )
}

function own(input: StatusInput): MemberView | undefined {
  return input.view.members.find(({ record }) => record.nodeId === input.self)
}

/** Whether every machine's configuration asks for the same cluster; names the keys and the machines that differ. */
export function specAgreed(input: StatusInput): ConditionDraft {
  if (isOutside(input)) return draft('SpecAgreed', 'unknown', 'NotLetIn', outsideText)
  const mine = own(input)?.record
  const name = namesOf(input)
  const differing = new Map<string, string[]>()
  for (const { record } of others(input)) {
    if (mine === undefined || record.specHash === mine.specHash) continue
    const keys = new Set(
      [...Object.keys(mine.specKeys), ...Object.keys(record.specKeys)].filter(
        (key) => !shownKeys.includes(key) && !backupKeys.includes(key),
      ),
    )
    const changed = [...keys].filter((key) => mine.specKeys[key] !== record.specKeys[key])
    // Once there is a plan, only the operator key changes who may join, so an admitted node needs no such setting.
    const relevant = changed.filter((key) => key !== 'admission' || input.plan === undefined)
    for (const key of changed.length === 0 ? ['the spec'] : relevant) {
      differing.set(key, [...(differing.get(key) ?? []), name(record.nodeId)])
    }
  }
  if (differing.size === 0) {
    return draft('SpecAgreed', 'true', 'Equal', 'All known nodes have the same cluster settings.')
  }
  const detail = [...differing]
    .toSorted(([a], [b]) => compareIds(a, b))
    .map(([key, machines]) => `${key} on ${listed(machines.toSorted())}`)
  const settled = input.plan !== undefined
  return draft(
    'SpecAgreed',
    'false',
    'SpecDiffers',
    `The configuration differs from this node's: ${detail.join('; ')}.${settled ? ' The cluster uses the settings in its plan, not those in the files.' : ''}`,
    settled
      ? 'Give all nodes the same file with `muster config apply`. To change the plan, use `muster spec set` or `muster spec apply`.'
      : 'Give all nodes the same configuration. Nodes with different settings do not bootstrap a cluster together.',
  )
}

/** Whether all machines have the same bootstrap setting: only those that do can vote together. */
export function bootstrapAgreed(input: StatusInput): ConditionDraft {
  if (isOutside(input)) return draft('BootstrapAgreed', 'unknown', 'NotLetIn', outsideText)
  const name = namesOf(input)
  const differing = others(input)
    .filter(({ record }) => !sameSetting(record.bootstrap, input.bootstrap))
    .map(({ record }) => `${name(record.nodeId)} has ${describeBootstrap(record.bootstrap)}`)
  if (differing.length === 0) {
    return draft(
      'BootstrapAgreed',
      'true',
      'Equal',
      `All known nodes have ${describeBootstrap(input.bootstrap)}.`,
    )
  }
  if (input.plan !== undefined) {
    return draft(
      'BootstrapAgreed',
      'true',
      'Settled',
      'The cluster is bootstrapped; bootstrap settings no longer matter.',
    )
  }
  return draft(
    'BootstrapAgreed',
    'false',
    'BootstrapDiffers',
    `This node has ${describeBootstrap(input.bootstrap)}, but ${listed(differing.toSorted())}.`,
    'Set the same `bootstrap` on all nodes, preferably in the token. Only nodes with the same setting vote together.',
  )
}

/** Whether the cluster uses the highest level. One older node holds it back, which is harmless from `levelMin` on. */
export function allUpgraded(input: StatusInput): ConditionDraft {
  const { plan, view } = input
  if (plan === undefined) return draft('AllUpgraded', 'unknown', 'NoPlan', 'There is no plan yet.')
  const level = levelOf(plan.plan.header)
  if (level >= levelMax)
    return draft('AllUpgraded', 'true', 'HighestLevel', `All nodes support protocol level ${level}.`)
  const members = membersById(view)
  const wanted = level < levelMin ? levelMin : levelMax
  const older = plan.plan.body.assignments.filter(({ nodeId }) => {
    const facts = members.get(nodeId)?.record.facts
    return (
      !input.gater.banned.includes(nodeId) && (facts === undefined || announced(facts.version).level < wanted)
    )
  })
  const names = listed(older.map(({ name }) => name))
  const stays = `The cluster stays at protocol level ${level}: ${names} ${are(older.length)} not known to support a higher one.`
  if (level < levelMin && older.length > 0)
    return draft(
      'AllUpgraded',
      'false',
      'LevelTooLow',
      `${stays} This muster needs level ${levelMin}, and changes nothing until then.`,
      'Run muster 0.5.0 on this node again. Then upgrade those nodes to 0.5.0, or remove them.',
    )
  return draft(
    'AllUpgraded',
    'unknown',
    'OlderMachines',
    older.length === 0 ? `The cluster is moving to protocol level ${levelMax}.` : stays,
    older.length === 0 ? '' : 'Upgrade muster on those nodes.',
  )
}

/** Whether this machine may still have its cluster credentials. False if k3s has halted: nothing would delete them. */
function mayHaveSecrets({ k3s, k3sCondition, isRidOfSecrets }: StatusInput): boolean {
  if (k3sCondition === undefined || isHalt({ condition: k3sCondition })) return false
  return !isRidOfSecrets || (k3s?.configured ?? '') !== ''
}

/** Whether a leaving node is out of the cluster; empty for a node that stays. */
export function departed(input: StatusInput): readonly ConditionDraft[] {
  if (own(input)?.record.left !== true) return []
  const body = input.plan?.plan.body
  const assignment = body?.assignments.find((one) => one.nodeId === input.self)
  if (assignment === undefined && mayHaveSecrets(input)) {
    const message = 'This node has left the cluster. It is stopping k3s and deleting its cluster credentials.'
    return [draft('Departed', 'false', 'Ending', message, 'Keep the agent running until this is done.')]
  }
  if (assignment === undefined && input.isOnlyHolder === true) {
    const message = 'This node is leaving: waiting for another node to confirm the plan that removes it.'
    return [draft('Departed', 'false', 'Leaving', message, 'Keep the agent running until this is done.')]
  }
  if (assignment === undefined) {
    const message = 'This node has left the cluster. Its name and address are released.'
    const hint = 'Stop the agent. To rejoin, run `muster node leave --cancel`.'
    return [draft('Departed', 'true', 'Retired', message, hint)]
  }
  const message =
    assignment.role === 'control-plane'
      ? 'This node is leaving: waiting for another node to replace it as a server.'
      : 'This node is leaving: waiting for the voters to remove it from the plan.'
  return [draft('Departed', 'false', 'Leaving', message, 'Keep the agent running until this is done.')]
}

/** Whether no other machine has this machine's hostname. If one has, both work, under different names. */
export function hostnameUnique(input: StatusInput): ConditionDraft {
  const mine = own(input)?.record.facts.hostname.toLowerCase() ?? ''
  const twins = others(input).filter(({ record }) => record.facts.hostname.toLowerCase() === mine)
  if (twins.length === 0) {
    return draft('HostnameUnique', 'true', 'Unique', 'No other node has this hostname.')
  }
  const planned = input.plan?.plan.body.assignments.find((one) => one.nodeId === input.self)?.name
  return draft(
    'HostnameUnique',
    'false',
    'HostnameShared',
    `${counted(twins.length, 'other node')} ${are(twins.length)} also called ${mine}; in the cluster this one is ${planned ?? 'named with a suffix from its node ID'}.`,
    'No action is needed. For shorter node names, give machines unique hostnames before they join.',
  )
}

/** Which network of a running cluster this machine's own network has moved into; undefined if none. */
function overlapNow(input: StatusInput): string | undefined {
  const spec = input.plan?.plan.body.spec
  if (spec === undefined) return undefined
  const networks = own(input)?.record.facts.localNetworks ?? []
  // The devices of a custom CNI have addresses of pods, and any name.
  const isOfCni = (network: string): boolean =>
    spec.k3s.flannelBackend === 'none' &&
    spec.k3s.clusterCidr.split(',').some((prefix) => overlaps(prefix, [network]).length > 0)
  return overlapOf(
    spec,
    networks.filter((network) => !isOfCni(network)),
  )
}

/** Whether the overlay's addresses are free on this site, and this node has one. */
export function addressFree(input: StatusInput): ConditionDraft {
  // Other refusals of the charter belong to `Chartered` alone.
  if (input.clusterObstacle?.reason.startsWith('Address') === true) {
    return { type: 'AddressFree', status: 'false', ...input.clusterObstacle }
  }
  const overlap = overlapNow(input)
  if (overlap !== undefined) {
    const hint =
      "Addresses in both networks are unreachable from this node and its pods. Renumber the machine's network: a cluster's networks cannot change."
    return draft(
      'AddressFree',
      'false',
      'AddressOverlap',
      `${overlap}, a local network of this machine.`,
      hint,
    )
  }
  const conflicts = (input.overlay?.conflicts ?? []).map(
    ({ culprit, networks }) => `Packets for the ${listed(networks, 3)} are diverted by ${culprit}.`,
  )
  if (conflicts.length > 0) {
    const hint =
      "If that is a VPN's, exclude the cluster's networks from it. Otherwise remove it: `ip rule` and `ip route show table all` list them."
    return draft('AddressFree', 'false', 'RouteConflict', conflicts.slice(0, 3).join(' '), hint)
  }
  const mine = input.plan?.plan.body.assignments.find((one) => one.nodeId === input.self)
  return mine === undefined
    ? draft('AddressFree', 'unknown', 'NotAssigned', 'No address is assigned yet.')
    : draft(
        'AddressFree',
        'true',
        'Assigned',
        `This node's overlay addresses are ${mine.address4} and ${mine.address6}.`,
      )
}
