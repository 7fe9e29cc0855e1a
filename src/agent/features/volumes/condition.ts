import type { VolumeItem } from '../../../api/site-resources.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { draft } from '../../../core/status/condition-log.ts'
import { counted, listed } from '../../../core/status/phrases.ts'

/** What only this node can report comes first. */
const faults = [
  {
    state: 'missing',
    reason: 'VolumeDataMissing',
    text: "with no data on this node's disk",
    hint: 'Copy the data back to its path, or delete the claim to start empty.',
  },
  {
    state: 'orphaned',
    reason: 'VolumesOrphaned',
    text: "on this node's disk that the cluster does not know",
    hint: 'Copy what you need into a new volume, then delete the directory.',
  },
  {
    state: 'stranded',
    reason: 'VolumesStranded',
    text: 'stranded outside the cluster',
    hint: 'Bring the node back, or delete the claim and its PersistentVolume to start empty.',
  },
  {
    state: 'unreachable',
    reason: 'VolumesUnreachable',
    text: 'unreachable',
    hint: 'Bring the node back: pods that use its volumes cannot run elsewhere.',
  },
] as const

/** Undefined without local volumes. */
export function volumesAvailable(items: readonly VolumeItem[]): ConditionDraft | undefined {
  if (items.length === 0) return undefined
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
  const message = found.map(({ text }) => text).join(' ')
  return draft(
    'VolumesAvailable',
    'false',
    first.reason,
    message,
    `${first.hint} See \`muster get volumes -o wide\`.`,
  )
}
