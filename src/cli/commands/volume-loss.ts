import type { VolumeHolding } from '../../api/volume-resources.ts'
import type { StoredVolume } from '../../core/model/volumes.ts'
import type { ResetLevel } from '../../os/model/reset-level.ts'
import { clientOf, optionsOf, rootOf } from '../agent-access.ts'
import type { Flag, Invocation } from '../command.ts'

export const acceptLossFlag: Readonly<Record<string, Flag>> = {
  'accept-loss': {
    type: 'string',
    value: 'CLAIM',
    multiple: true,
    summary: 'erase the data of this claim (NAMESPACE/NAME), hostPath or disk, even if no other node has it',
  },
}

export function acceptedOf({ flags }: Invocation): readonly string[] {
  return flags.texts('accept-loss').flatMap((text) => text.split(','))
}

/** What a reset would erase now. The disk says what is there, and only the agent's word makes any of it saved. */
export async function lossesOf(
  invocation: Invocation,
  level: ResetLevel,
): Promise<readonly (StoredVolume & Pick<VolumeHolding, 'state'>)[]> {
  if (level === 'soft') return []
  const { isErasedBy, volumesOnMachine } = await import('../../os/install/volumes-on-disk.ts')
  const stored = await volumesOnMachine(rootOf(invocation))
  const { items = [] } = await (
    await clientOf(invocation)
  )
    .volumeHoldings(optionsOf(invocation))
    .catch(() => ({ items: undefined }))
  const unknown = stored.filter(({ path }) => !items.some((one) => one.path === path))
  return [...items, ...unknown.map((one) => ({ ...one, state: 'unsaved' }) as const)].filter(
    ({ state, path }) => state !== 'saved' && state !== 'ephemeral' && isErasedBy(level, path),
  )
}
