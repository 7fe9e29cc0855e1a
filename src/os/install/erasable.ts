import { type ErasableDisk, installerTextMax } from '../../core/model/installer.ts'
import { sha256 } from '../../system/sha256.ts'
import type { DiskFacts } from '../model/disk-facts.ts'
import { diskText } from '../model/disk-selector.ts'

/** A disk as its owner is asked about it. The id changes if the disk is swapped or repartitioned, or has other volumes. */
export function asErasable(disk: DiskFacts, unsaved = ''): ErasableDisk {
  const { path, sizeBytes, model, serial, table, signatures, partitions, volumes } = disk
  const id = sha256(
    JSON.stringify([path, sizeBytes, model, serial, table, signatures, partitions, volumes]) + unsaved,
  )
  const content = contentOf(disk) + (unsaved && `, including ${unsaved}`)
  return {
    id,
    path,
    hardware: diskText(disk),
    content: content.length > installerTextMax ? `${content.slice(0, installerTextMax)}...` : content,
  }
}

/** Partition types of GPT that only Windows creates: Microsoft reserved, and Windows recovery. */
const windowsTypes = ['e3c9e316-0b5c-4db8-817d-f92df00215ae', 'de94bba4-06d1-4d40-a16a-bfd50179d6ac']

const namedMax = 6

function contentOf({ hasInstallation, signatures, partitions, volumes = [], table }: DiskFacts): string {
  if (hasInstallation) return "a muster installation, with the node's identity and all its data"
  if (partitions.length === 0) return signatures.join(', ') || `an empty ${table} partition table`
  const names = partitions.map((name, index) => {
    const { fileSystem, label } = volumes[index] ?? {}
    return fileSystem ? `${fileSystem}${label ? ` "${label}"` : ''}` : name || 'unknown'
  })
  const shown = [...signatures, ...names.slice(0, namedMax), ...(names.length > namedMax ? ['...'] : [])]
  const kind = volumes.some(({ type }) => windowsTypes.includes(type)) ? 'Windows ' : ''
  return `${names.length} ${kind}partition${names.length === 1 ? '' : 's'}: ${shown.join(', ')}`
}
