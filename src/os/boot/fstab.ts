import { posix } from 'node:path'

/** One line of /etc/fstab (fstab(5)). */
export interface FstabEntry {
  /** From 1. */
  readonly line: number
  readonly target: string
  readonly type: string
  /** Where the data is. `none`: the boot does not mount it. */
  readonly backing: 'disk' | 'network' | 'memory' | 'none'
  /** All fields of the line. */
  readonly fields: readonly string[]
}

/** The lines of an fstab that are neither empty nor comments. */
export function parseFstab(text: string): readonly FstabEntry[] {
  return text.split('\n').flatMap((written, index) => {
    const fields = written
      .replace(/(^|\s)#.*/s, '')
      .split(/\s+/)
      .filter(Boolean)
    if (fields.length === 0) return []
    const [device = '', place = '', type = 'auto', options = ''] = fields
    const target = posix.normalize(place.replaceAll(String.raw`\040`, ' ')).replace(/(.)\/$/, '$1')
    return [{ line: index + 1, target, type, backing: backingOf(device, type, options.split(',')), fields }]
  })
}

function backingOf(device: string, type: string, options: readonly string[]): FstabEntry['backing'] {
  if (type === 'swap' || (options.includes('noauto') && !options.includes('x-systemd.automount')))
    return 'none'
  if (type === 'tmpfs' || type === 'ramfs' || /^\/dev\/z?ram\d/.test(device)) return 'memory'
  return options.includes('_netdev') || /^(nfs4?|cifs|smb3|ceph|glusterfs)$/.test(type) ? 'network' : 'disk'
}

/** Whether a path is below a mount point of an fstab that the boot waits for. */
export function isBelowLocalMount(fstab: string, path: string): boolean {
  return parseFstab(fstab).some(
    ({ target, backing }) =>
      (backing === 'disk' || backing === 'memory') && target.startsWith('/') && path.startsWith(`${target}/`),
  )
}
