import { realpath, stat, writeFile } from 'node:fs/promises'
import type { NodeName } from '../core/model/node-names.ts'
import { nodeDomain } from '../core/model/node-names.ts'
import { isCode, readIfThere, writeDurably } from '../system/files.ts'

/** Ends each line that muster manages. Unlike a pair of markers, it cannot take other lines along after a manual edit. */
const mark = '# managed by muster'

/** Replaces muster's lines in a hosts file, and keeps all others. */
export async function writeHostsFile(path: string, names: readonly NodeName[]): Promise<void> {
  const before = await readIfThere(path)
  const lines = (before ?? '').split(/(?<=\n)/)
  const isOurs = (line: string): boolean => line.trimEnd().endsWith(mark)
  const ours = names.map(({ name, address }) => `${address}\t${name}.${nodeDomain}\t${mark}\n`).join('')
  if (lines.filter(isOurs).join('') === ours) return
  const others = lines.filter((line) => !isOurs(line)).join('')
  const text = `${others}${others === '' || others.endsWith('\n') ? '' : '\n'}${ours}`
  if (before === undefined) return writeDurably(path, text, 0o644)
  const target = await realpath(path)
  try {
    await writeDurably(target, text, (await stat(target)).mode & 0o777)
  } catch (error) {
    // In a container the file is a mount point, which cannot be replaced.
    if (!isCode(error, 'EBUSY')) throw error
    await writeFile(target, text)
  }
}
