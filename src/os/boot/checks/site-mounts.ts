import { posix } from 'node:path'
import type { RuleViolation } from '../../../config/index.ts'
import { dataDiskRules } from '../../model/data-disks.ts'
import { persistentPaths, systemPaths } from '../../model/layout.ts'
import { isBelow, planMounts } from '../../model/wanted-mounts.ts'
import { parseFstab } from '../fstab.ts'
import type { Site } from './site.ts'

/** A mount on an installed machine. A symbolic link counts as a bind mount. */
export interface Mount {
  readonly target: string
  /** `guess`: a command names the path, and what it does there is unknown. */
  readonly by: 'initrd' | 'install' | 'fstab' | 'unit' | 'command' | 'link' | 'guess'
  readonly isMemory?: boolean
  /** The directory that holds the data of a bind mount or an overlay, or the file of a loop device. */
  readonly source?: string | undefined
  /** The boot goes on without it. */
  readonly mayFail?: boolean
  /** Where the configuration asks for it. */
  readonly place?: Pick<RuleViolation, 'path' | 'line'>
}

/** All mounts, those that lie on top of others last. */
export function mountsOf({ config, files, commands }: Site): readonly Mount[] {
  const { install } = config.machine
  const ofFiles = files.flatMap(({ path, key, text = '' }): readonly Mount[] => {
    const content = [...key, 'content']
    if (path === '/etc/fstab') return fstabMounts(text, 'fstab', (line) => ({ path: content, line }))
    if (text.startsWith('#!')) return scriptMounts(text, content)
    if (/\.(service|rules)$|^\/etc\/cron/.test(path))
      return (text.match(/^[^#\n]*\b(mount|sshfs|s3fs)\b.*/gm) ?? []).flatMap(guessesIn)
    if (path.startsWith('/etc/auto.')) return guessesIn(text)
    if (!path.endsWith('.mount')) return []
    const fields = ['What', 'Where', 'Type', 'Options'].map(
      (name) => new RegExp(String.raw`^\s*${name} *= *(\S+)`, 'm').exec(text)?.[1] ?? 'auto',
    )
    return fstabMounts(fields.join(' ').replace('noauto', 'auto'), 'unit', () => ({ path: content }))
  })
  const all: readonly Mount[] = [
    ...[systemPaths.config, systemPaths.persistent, '/var/lib/muster', ...persistentPaths].map(
      (target): Mount => ({ target, by: 'initrd' }),
    ),
    ...planMounts(install).mounts.map(({ kind, path }): Mount => ({
      target: path,
      by: 'install',
      isMemory: kind === 'ephemeral',
      place: { path: `install.${kind}_mounts` },
    })),
    ...dataDiskRules(install).map(({ mount }): Mount => ({ target: mount, by: 'install' })),
    ...ofFiles,
    ...commands.flatMap(({ key, text }) => scriptMounts(text, key)),
  ]
  return all.toSorted((a, b) => a.target.length - b.target.length)
}

/** The mount that stores what is written to a path. Undefined: it stays in memory. */
export function diskBehind(path: string, mounts: readonly Mount[]): Mount | undefined {
  const place = posix.resolve('/', path)
  const mount = mounts.findLast(({ target }) => isBelow(place, target))
  if (mount?.source === undefined) return mount?.isMemory === true ? undefined : mount
  const others = mounts.filter((each) => each !== mount)
  return diskBehind(mount.source + place.slice(mount.target.length), others)
}

function fstabMounts(
  text: string,
  by: Mount['by'],
  placeOf: (line: number) => NonNullable<Mount['place']>,
): readonly Mount[] {
  return parseFstab(text)
    .filter(({ backing, target }) => backing !== 'none' && /^\/./.test(target))
    .map(({ line, target, backing, fields }) => {
      const [device = '', , , options = ''] = fields
      const isPath = backing === 'disk' && /^\/(?!dev\/(?!shm)|\/)[^:*]*$/.test(device)
      return {
        target,
        by,
        isMemory: backing === 'memory',
        source: /\bupperdir=([^,]+)/.exec(options)?.[1] ?? (isPath ? device : undefined),
        mayFail: options.split(',').includes('nofail') && !options.includes('automount'),
        place: placeOf(line),
      }
    })
}

/** Plain calls of `mount` and `ln -s` are understood. Any path in another command about disks counts as a disk. */
function scriptMounts(script: string, path: readonly string[]): readonly Mount[] {
  return script
    .replaceAll(/^\s*#.*/gm, '')
    .replaceAll('\\\n', ' ')
    .split(/\n|&&|;/)
    .flatMap((command): readonly Mount[] => {
      const [, program, flags = '', source = '', target = ''] =
        /^\s*(mount|ln)((?: +(?:-[to] +[\w,=./:-]+|--r?bind|-[sfnTB]+))*) +([\w/][\w/.:=-]*) +((?:\/[\w.-]+)+)\/?\s*$/.exec(
          command,
        ) ?? []
      if (program === 'ln' && source.startsWith('/')) {
        const link = command.trimEnd().endsWith('/') ? posix.join(target, posix.basename(source)) : target
        // Such a file is written again at each boot.
        return /\.(crt|key|pem|ya?ml)$/.test(link)
          ? []
          : [{ target: link, source, by: 'link', place: { path } }]
      }
      if (program === 'mount' && !flags.includes('remount')) {
        const [type, options] = [/-t +(\S+)/, /-o +(\S+)/].map((flag) => flag.exec(flags)?.[1] ?? 'auto')
        return fstabMounts([source, target, type, options].join(' '), 'command', () => ({ path }))
      }
      if (!/\b(mount|fstab|ln|zfs|zpool|sshfs|s3fs)\b/.test(command) || /\b(tmpfs|ramfs)\b/.test(command))
        return []
      // A pool mounts itself under its name.
      if (/\bzpool\b/.test(command)) return guessesIn(command.replaceAll(/ (?=\w)/g, ' /'))
      // The mount point may be in a variable or a here-document.
      return guessesIn(/\$|<</.test(command) ? script : command)
    })
}

function guessesIn(text: string): readonly Mount[] {
  return (text.match(/(?<![\w/])(\/[\w.-]+)+/g) ?? []).map((target) => ({ target, by: 'guess' }))
}
