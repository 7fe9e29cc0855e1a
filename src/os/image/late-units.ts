import { maskedUnits } from './rootfs.ts'
import { readContent } from './root/content.ts'
import type { Root } from './root/root.ts'
import type { NewEntry } from '../../system/tar.ts'

/** A file or a link where systemd looks for units. */
export interface UnitEntry {
  /** Without a leading slash. */
  readonly path: string
  /** Undefined: a link. */
  readonly text: string | undefined
}

const directory = /^(etc|(?:usr\/)?lib)\/systemd\/system\//

/** All units of a root. Those in /etc come first, as they do for systemd. */
export function unitsOf(root: Root): readonly UnitEntry[] {
  return ['etc/systemd/system', 'usr/lib/systemd/system']
    .flatMap((path) => [...root.walk(path)])
    .filter(([, { kind }]) => kind !== 'directory')
    .map(([path, inode]) => ({
      path,
      text: inode.kind === 'file' ? readContent(inode.content).toString() : undefined,
    }))
}

/** The units among files that a build adds. */
export function unitsAmong(files: readonly NewEntry[]): readonly UnitEntry[] {
  return files
    .filter(({ path, kind }) => directory.test(path) && kind !== 'directory')
    .map(({ path, content }) => ({ path, text: content?.toString() }))
}

/**
 * Drop-ins that delay the services of packages and trees until the machine's configuration is applied: they would read
 * their files too early. Only enabled units count: those with a link in /etc, as `systemctl enable` makes it. Sockets
 * and timers start immediately, and the services behind them wait. If two units have the same name, the first counts.
 */
export function lateUnits(units: readonly UnitEntry[]): readonly NewEntry[] {
  const texts = new Map<string, string>()
  const enabled = new Set<string>()
  for (const { path, text } of units) {
    const [first = '', second] = path.replace(directory, '').split('/')
    if (text !== undefined && second === undefined && !texts.has(first)) texts.set(first, text)
    if (path.startsWith('etc/') && second !== undefined && /\.(wants|requires)$/.test(first))
      enabled.add(second)
  }
  const textOf = (unit: string): string => texts.get(unit) ?? texts.get(unit.replace(/@.*\./, '@.')) ?? ''
  const started = [...enabled]
    .filter((unit) => !maskedUnits.includes(unit))
    .map((unit) => startedBy(unit, textOf(unit)))
  return [...new Set(started)]
    .filter((service) => mayWait(textOf(service)))
    .map((service) => ({
      path: `usr/lib/systemd/system/${service}.d/50-muster-early.conf`,
      kind: 'file',
      mode: 0o644,
      content: Buffer.from('[Unit]\nAfter=muster-early.service\n'),
    }))
}

/** The service that a unit starts: the unit itself, or the service of a socket, timer or path. */
function startedBy(unit: string, text: string): string {
  if (unit.endsWith('.service')) return unit
  return /^(?:Service|Unit)=(.+)$/m.exec(text)?.[1]?.trim() ?? unit.replace(/\.[^.]+$/, '.service')
}

/** Without default dependencies, a service belongs to the early boot, and the configuration may wait for it. */
function mayWait(text: string): boolean {
  return text !== '' && !/^DefaultDependencies\s*=\s*(no|false|off|0)\s*$/im.test(text)
}
