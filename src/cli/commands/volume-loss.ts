import type { VolumeHolding } from '../../api/volume-resources.ts'
import { MusterError } from '../../errors/index.ts'
import type { StoredVolume } from '../../os/install/volumes-on-disk.ts'
import type { ResetLevel } from '../../os/model/reset-level.ts'
import { clientOf, optionsOf, rootOf } from '../agent-access.ts'
import type { Flag, Invocation } from '../command.ts'

export const acceptLossFlag: Readonly<Record<string, Flag>> = {
  'accept-loss': {
    type: 'string',
    value: 'CLAIM',
    multiple: true,
    summary: 'erase the data of this claim (NAMESPACE/NAME), even if no other node has it',
  },
}

const nouns = { volume: 'the volume', 'set-aside': 'the set-aside data of', backups: 'the backups of' }

export function isAccepted({ flags }: Invocation, { claim }: StoredVolume): boolean {
  return flags.texts('accept-loss').some((text) => text.split(',').includes(claim))
}

export function lossText({ kind, claim }: StoredVolume): string {
  return `${nouns[kind]} ${claim}`
}

/** Every command that erases a disk asks this. Throws ERR_VOLUME_LOSS unless the owner has named each claim. */
export function requireAccepted(invocation: Invocation, losses: readonly StoredVolume[]): void {
  const refused = losses.filter((one) => !isAccepted(invocation, one))
  if (refused.length === 0) return
  throw new MusterError('ERR_VOLUME_LOSS', {
    detail: [...new Set(refused.map(lossText))].join(', '),
    claims: [...new Set(losses.map(({ claim }) => claim))].join(),
  })
}

/** What a reset would erase now. The disk says what is there, and only the agent's word makes any of it saved. */
export async function lossesOf(invocation: Invocation, level: ResetLevel): Promise<readonly VolumeHolding[]> {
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
    ({ state, path }) => state !== 'saved' && isErasedBy(level, path),
  )
}
