import type { NewEntry } from '../../system/tar.ts'

// What a build adds to a root.

export function textFile(path: string, content: string, mode = 0o644): NewEntry {
  return { path: path.replace(/^\//, ''), kind: 'file', mode, content: Buffer.from(content) }
}

export function symlink(path: string, target: string): NewEntry {
  return { path, kind: 'symlink', mode: 0o777, target }
}

/** As `systemctl enable` makes it. */
export function enabledLink(target: string, unit: string): NewEntry {
  return symlink(`etc/systemd/system/${target}.wants/${unit}`, `/lib/systemd/system/${unit}`)
}
