import type { Condition, Waiting } from '../model/condition.ts'
import type { Instant } from '../model/ids.ts'
import { podConditionTypes } from '../model/readiness.ts'
import type { NodeStatus } from './types.ts'
import { correctNumber, formatAge } from './phrases.ts'

/** Conditions that waiting does not resolve, most serious first. They are shown before the waits. */
const blockers: readonly string[] = [
  'StateWritable',
  'IdentityTrusted',
  'AccessGranted',
  'NoFork',
  'PlanTrusted',
  'AddressFree',
  'AddressUnique',
  'K3sDiskSpace',
  'ClockAgreed',
  'CertificatesValid',
  'RelaysConnected',
  'PeersReachable',
  'Chartered',
  'BootstrapAgreed',
  // The cause comes before what follows from it.
  'MembersHeard',
  'EtcdQuorum',
  'VotersQuorum',
  'EtcdWritable',
  'VolumesAvailable',
  ...podConditionTypes,
]

const aboutPaths = [
  'PeersFound',
  'PeersReachable',
  'MembersHeard',
  'OverlayReady',
  'VotersQuorum',
  'EtcdQuorum',
  'EtcdRedundant',
]

/** Causes, each with the conditions that follow from it. Their hints guess at a cause, and would mislead. */
const consequences: Readonly<Record<string, readonly string[]>> = {
  StateWritable: aboutPaths,
  AddressUnique: aboutPaths,
  VolumesAvailable: ['ApplicationsReady'],
}

/** The false conditions of a node, without the hints that another of them makes wrong. */
export function withoutGuesses<One extends Pick<Condition, 'type' | 'hint'>>(
  failed: readonly One[],
): readonly One[] {
  const explained = new Set(failed.flatMap(({ type }) => consequences[type] ?? []))
  return failed.map((one) => (explained.has(one.type) ? { ...one, hint: '' } : one))
}

/** What to check if machines were never heard of. */
const unknownHint: string =
  'Check that they are powered on, on this network, and have this token. To join an existing cluster, this machine needs the token that `muster token show` prints there. Without multicast, list one node under `muster.peers`. Across NAT, all need a relay or a reachable node: see `muster netcheck`.'

/** Conditions that follow from others, or block nothing: they come last. */
const minorConditions: readonly string[] = ['EtcdRedundant', 'HostnameUnique', 'BackedUp']

export const allIsWell = 'Nothing: this node is ready.'

/** The risk of bootstrapping without a declared number of nodes. */
export const autoCaveat: string =
  'Bootstrap is auto, which relies on timing: groups of nodes that cannot reach each other could bootstrap two clusters. To prevent that, set `expect: N` on all nodes or in the token.'

/**
 * The lines of `muster why`: first what to repair, then what the node waits for (since when, and when it tries next),
 * then every other condition that is false, and last the risk of `auto`. No list decides whether a condition is
 * explained, only where.
 * @param now the instant at which the status was made
 */
export function why(status: NodeStatus, now: Instant): readonly string[] {
  const failed = withoutGuesses(
    status.conditions.filter((one) => one.status === 'false' && !isStep(one, status, now)),
  )
  const ofTypes = (types: readonly string[]): readonly Condition[] =>
    types.flatMap((type) => failed.filter((one) => one.type === type))
  const others = failed.filter(({ type }) => !blockers.includes(type) && !minorConditions.includes(type))
  const shown = new Set<string>()
  const unplugged = failed.filter(({ reason }) => reason === 'NoLink')
  const first = [...unplugged, ...ofTypes(blockers)].flatMap((one) => explained(one, shown))
  const lines = [
    ...first,
    ...status.waiting.filter(({ message }) => !shown.has(message)).map((wait) => awaited(wait, status, now)),
    ...[...others, ...ofTypes(minorConditions)].flatMap((one) => explained(one, shown)),
  ]
  const departure = status.conditions.find((one) => one.type === 'Departed' && one.status === 'true')
  // What a node that has left still sees of the cluster does not concern it.
  if (departure !== undefined)
    lines.unshift(`${lines.length === 0 ? 'Nothing. ' : ''}${departure.message} ${departure.hint}`)
  if (lines.length === 0) lines.push(status.ready ? allIsWell : 'No known blocker.')
  return status.bootstrap.mode === 'auto' && status.plan === undefined ? [...lines, autoCaveat] : lines
}

function awaited(wait: Waiting, status: NodeStatus, now: Instant): string {
  const { for: what, message, since, retryAt } = wait
  // Rounded up, so that half a second is not shown as zero.
  const next =
    retryAt === undefined
      ? ''
      : `, retry in ${formatAge(Math.ceil(Math.max(retryAt - now, 0) / 1_000) * 1_000)}`
  const unknown = what === 'machines' && (wait.unknown ?? 0) > 0
  const { hint = '' } =
    (what === 'roll-out' && status.conditions.find(({ type }) => type === 'RolledOut')) || {}
  return `${message} (for ${formatAge(now - since)}${next})${hint === '' ? '' : ` ${hint}`}${unknown ? ` ${unknownHint}${fewerHint(status, wait)}` : ''}`
}

/** What to do if there are no more machines: otherwise this node waits for them forever. */
function fewerHint(status: NodeStatus, { have, need }: Waiting): string {
  if (status.bootstrap.mode === 'auto')
    return ` Without \`expect\` a cluster needs at least ${need} nodes. If there are no more, set \`expect: ${have}\`${have === 1 ? '' : ' on all of them'}.`
  const isCounted = status.bootstrap.mode === 'expect' || status.bootstrap.mode === 'tolerate'
  return isCounted ? ` Are there no more nodes? ${correctNumber(status)}` : ''
}

/** @param shown messages and hints that were already printed: each is printed once */
function explained({ type, message, hint }: Condition, shown: Set<string>): readonly string[] {
  const unshown = [message, hint].filter((text) => text !== '' && !shown.has(text))
  shown.add(message).add(hint)
  return unshown.length === 0
    ? []
    : [`${type}: ${[message, ...unshown.filter((text) => text !== message)].join(' ')}`]
}

/** If a server refuses k3s, it tries forever, and only its journal says so: a start this long is reported. */
const slowStartMs = 300_000

/** Reasons of a step that is still to come. */
const steps: readonly string[] = ['Waiting', 'NotStarted', 'Starting', 'NotGranted', 'Initialising']

/** Whether a false condition is only a step that another line describes. */
function isStep({ type, reason, since }: Condition, { waiting }: NodeStatus, now: Instant): boolean {
  // Its text is the last line.
  if (reason === 'Bet') return true
  if (type === 'RolledOut') return waiting.some((wait) => wait.for === 'roll-out')
  if (type === 'K3sReady' && reason === 'Starting' && now - since >= slowStartMs) return false
  return steps.includes(reason) && waiting.length > 0
}
