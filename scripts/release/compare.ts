import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { sha256Of } from '../../src/os/image/stages/verity.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'

/** Names the files that differ between two directories. For a tarball or a Debian package, it names the files inside. */
export async function differences(first: string, second: string): Promise<readonly string[]> {
  const found: string[] = []
  for (const name of new Set([first, second].flatMap(filesIn).toSorted())) {
    const [one, other] = [join(first, name), join(second, name)]
    if (!existsSync(one) || !existsSync(other)) found.push(`${name}: only one build has it`)
    else if ((await sha256Of(one)) !== (await sha256Of(other)))
      found.push(...(await differencesInside(one, other)).map((inside) => `${name}: ${inside}`))
  }
  return found
}

async function differencesInside(one: string, other: string): Promise<readonly string[]> {
  if (!/\.(deb|tgz|tar\.gz)$/.test(one)) return ['the content differs']
  using work = scratchDirectory(join(tmpdir(), 'muster-compare-'))
  const unpacked = (archive: string, name: string): string => {
    const directory = join(work.path, name)
    mkdirSync(directory)
    if (archive.endsWith('.deb')) execFileSync('dpkg-deb', ['--raw-extract', archive, directory])
    else execFileSync('tar', ['-xf', archive, '-C', directory])
    return directory
  }
  const inside = await differences(unpacked(one, 'one'), unpacked(other, 'other'))
  return inside.length > 0 ? inside : ['the times, modes or order of its files differ']
}

function filesIn(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(directory, join(entry.parentPath, entry.name)))
}
