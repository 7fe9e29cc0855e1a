import type { StoredVolume } from '../core/model/volumes.ts'
import { MusterError } from '../errors/index.ts'

const nouns: Readonly<Record<StoredVolume['kind'], string>> = {
  volume: 'the volume',
  'set-aside': 'the set-aside data of',
  backups: 'the backups of',
  hostPath: 'the hostPath',
  disk: 'any volumes that the installer cannot read on',
}

export function lossText(losses: readonly StoredVolume[]): string {
  return [...new Set(losses.map(({ kind, claim }) => `${nouns[kind]} ${claim}`))].join(', ')
}

export function unaccepted(
  accepted: readonly string[],
  losses: readonly StoredVolume[],
): readonly StoredVolume[] {
  return losses.filter(({ claim }) => !accepted.includes(claim))
}

const beforeReset =
  'While this node is in the cluster and its agent runs, save the data with `muster volume move`, and copy a hostPath yourself. `muster volume list` on a node of the cluster shows what the others have.'

/** Every command that erases a volume asks this. Throws ERR_VOLUME_LOSS unless the owner has named each loss. */
export function requireAccepted(
  accepted: readonly string[],
  losses: readonly StoredVolume[],
  remedy: string = beforeReset,
): void {
  const refused = unaccepted(accepted, losses)
  if (refused.length === 0) return
  throw new MusterError('ERR_VOLUME_LOSS', {
    detail: lossText(refused),
    remedy,
    claims: [...new Set(losses.map(({ claim }) => claim))].join(),
  })
}
