import type { VolumeItem } from '../../../api/site-resources.ts'
import { majorityOf } from '../../../core/model/majority.ts'
import { membersById } from '../../../core/model/member.ts'
import type { NodeView } from '../../../core/node.ts'
import { serversOf } from '../../../core/planner/evidence.ts'
import { onlyCopyHint } from '../../../core/status/backups.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { draft } from '../../../core/status/condition-log.ts'
import { counted, listed, rebootHint } from '../../../core/status/phrases.ts'
import type { Fault } from './work.ts'

/** What only this node can report comes first, and then what has just happened. */
const faults = [
  {
    state: 'missing',
    reason: 'VolumeDataMissing',
    text: "with no data on this node's disk",
    hint: 'Copy the data back to its path, or delete the claim to start empty.',
  },
  {
    state: 'outdated',
    reason: 'VolumeDataMissing',
    text: 'with later data than the cluster knows',
    hint: 'Run `muster volume move CLAIM`. To go on with the data on that node instead, add `--from-node` with its id.',
  },
  {
    state: 'unreachable',
    reason: 'VolumesUnreachable',
    text: 'unreachable',
    hint: 'Bring the node back: pods that use its volumes cannot run elsewhere.',
  },
  {
    state: 'orphaned',
    reason: 'VolumesOrphaned',
    text: "on this node's disk that the cluster does not know",
    hint: 'If its claim is also stranded, run `muster volume move CLAIM`. Otherwise, copy what you need into a new volume, then delete the directory.',
  },
  {
    state: 'stranded',
    reason: 'VolumesStranded',
    text: 'stranded outside the cluster',
    hint: 'Bring the node back, or delete the claim and its PersistentVolume to start empty.',
  },
] as const

/** Undefined without local volumes. */
export function volumesAvailable(all: readonly VolumeItem[], view?: NodeView): ConditionDraft | undefined {
  const items = all.filter(({ state }) => state !== 'set-aside')
  if (items.length === 0) return undefined
  const locked = items
    .filter(({ isReadOnly }) => isReadOnly)
    .map(({ name, claim, node }) => `${claim || name} on ${node}`)
  if (locked.length > 0) {
    const message = `${counted(locked.length, 'volume')} on a disk that cannot be written: ${listed(locked)}.`
    const hint =
      'The kernel does that after errors: see `dmesg` on that node. Save what is left with `muster backup create FILE`, then repair the disk.'
    return draft('VolumesAvailable', 'false', 'VolumesReadOnly', message, hint)
  }
  const found = faults.flatMap((fault) => {
    const names = items
      .filter(({ state }) => state === fault.state)
      .map(({ name, claim, node }) => `${claim || name} on ${node}`)
    return names.length === 0
      ? []
      : { ...fault, text: `${counted(names.length, 'volume')} ${fault.text}: ${listed(names)}.` }
  })
  const [first] = found
  if (first === undefined)
    return draft(
      'VolumesAvailable',
      'true',
      'Available',
      `${counted(items.length, 'local volume')}, none stranded.`,
    )
  const saved = items.find(
    ({ state, protection = 'unsupported' }) =>
      state === first.state && protection !== 'unsupported' && protection !== 'off',
  )
  const message = found.map(({ text }) => text).join(' ')
  if (first.state === 'unreachable') {
    const lost = items.filter(({ state }) => state === 'unreachable')
    const hint = (view && waitingHint(lost, view)) ?? moveHint(lost) ?? first.hint
    return draft('VolumesAvailable', 'false', first.reason, message, hint)
  }
  const hint =
    saved && first.state !== 'outdated'
      ? `If the data is gone, \`muster volume move ${saved.claim}\` brings it back from its last backup.`
      : first.hint
  return draft(
    'VolumesAvailable',
    'false',
    first.reason,
    message,
    `${hint} See \`muster get volumes -o wide\`.`,
  )
}

/** A move takes along the other volumes of the same pods. Undefined if none has a backup. */
function moveHint(lost: readonly VolumeItem[]): string | undefined {
  const saved = lost.filter(({ backup, protection }) => backup !== undefined && protection !== 'off')
  if (saved[0] === undefined) return undefined
  const { node } = saved[0]
  const commands = listed(
    saved.map(({ claim }) => `\`muster volume move ${claim}\``),
    3,
  )
  return `Its pods are down until ${node} is back, which loses nothing. If ${node} stays off, run ${commands}: they then start on another node, from the last backup.`
}

/** Why no volume should or can be moved now. */
function waitingHint(lost: readonly VolumeItem[], { chain, membership, now }: NodeView): string | undefined {
  const assignments = chain.newest?.plan.body.assignments ?? []
  const members = membersById(membership)
  const servers = serversOf(assignments)
  const online = servers.filter(({ nodeId }) => members.get(nodeId)?.liveness === 'alive')
  const off = servers.flatMap((one) => (online.includes(one) ? [] : one.name))
  const owners = assignments.filter(({ name }) => lost.some(({ node }) => node === name))
  return (
    rebootHint({ plan: chain.newest, view: membership, now }, owners) ??
    (online.length < majorityOf(servers.length)
      ? `This node reaches no majority of the servers, so they may still run without it: check that first. Only if they are permanently gone, run \`muster recover --lost ${off.join(',')}\`, which also restores the volumes.`
      : undefined)
  )
}

/** Undefined without local volumes. */
export function volumesProtected(
  all: readonly VolumeItem[],
  blocker: Fault | undefined,
): ConditionDraft | undefined {
  const items = all.filter(({ state }) => state !== 'set-aside' && state !== 'orphaned')
  if (items.length === 0) return undefined
  if (blocker)
    return draft('VolumesProtected', 'unknown', 'Off', `Not backed up: ${blocker.detail}. ${blocker.remedy}`)
  const having = (...kinds: readonly VolumeItem['protection'][]): readonly VolumeItem[] =>
    items.filter(({ protection }) => kinds.includes(protection))
  const namesOf = (some: readonly VolumeItem[]): string =>
    listed(some.map(({ name, claim, node }) => `${claim || name}${node && ` on ${node}`}`))
  const filling = items.filter(({ isFilling }) => isFilling)
  if (filling.length > 0)
    return draft(
      'VolumesProtected',
      'false',
      'VolumeDiskFilling',
      `The disk of ${namesOf(filling)} is more than 85% full.`,
      'Free some space. `muster volume move CLAIM` works only while its backup leaves 10% free. `muster volume list` shows the sizes, and data that is set aside.',
    )
  const unprotected = having('unprotected').filter(({ state }) => state === 'available')
  const [first] = unprotected
  if (first)
    return draft(
      'VolumesProtected',
      'false',
      'VolumesUnprotected',
      `${counted(unprotected.length, 'volume')} unprotected: ${namesOf(unprotected)}. ${first.claim}: ${first.problem}.`,
      first.remedy,
    )
  const local = having('local')
  if (local.length > 0) {
    const message = `The only copy of the backups of ${namesOf(local)} is on the same machine.`
    return draft('VolumesProtected', 'false', 'OnlyCopy', message, onlyCopyHint)
  }
  const unsupported = having('unsupported')
  if (unsupported.length > 0)
    return draft(
      'VolumesProtected',
      'unknown',
      'Off',
      `Not backed up: ${namesOf(unsupported)}. muster saves only the \`local\` volumes of local-path. Give a storage class of your own the annotation \`defaultVolumeType: local\` and create its claims again, or save them with another tool.`,
    )
  // Those that have lost their node are the matter of VolumesAvailable.
  const open = having('pending', 'unprotected', undefined)
  if (open.length > 0)
    return draft(
      'VolumesProtected',
      'unknown',
      'Pending',
      `No recent backup of ${namesOf(open)} is known to be on another machine.`,
    )
  const saved = having('protected')
  if (saved.length === 0)
    return draft(
      'VolumesProtected',
      'unknown',
      'Off',
      `Not backed up: ${namesOf(items)}. An annotation turns backups off.`,
    )
  const oldest = Math.min(...saved.flatMap(({ fetchedAt }) => fetchedAt ?? []))
  const fetched = Number.isFinite(oldest)
    ? ` If this machine is lost, an operator's computer has the data as of ${new Date(oldest * 1_000).toISOString().replace('.000', '')}.`
    : ''
  return draft(
    'VolumesProtected',
    'true',
    'Protected',
    `${saved.length} of ${counted(items.length, 'volume')} backed up.${fetched}`,
  )
}
