import { existsSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { MusterError } from '../../../errors/index.ts'
import { runProgram } from '../run.ts'

/** Where Debian keeps libraries, below a root. */
const libraryDirectories = ['lib/x86_64-linux-gnu', 'usr/lib/x86_64-linux-gnu', 'lib64', 'usr/lib', 'lib']

/**
 * Paths of the shared libraries that a program of another root needs, directly or indirectly, and of the dynamic
 * loader. Reads file headers and runs no program of that root. Throws ERR_IMAGE_CONTENT if a library is missing.
 */
export async function librariesOf(root: string, program: string): Promise<readonly string[]> {
  const found = new Map<string, string>()
  const toRead = [program]
  for (let path = toRead.pop(); path !== undefined; path = toRead.pop()) {
    const headers = await runProgram(['objdump', '-p', realpathSync(join(root, path))])
    const names = [...headers.matchAll(/^\s+NEEDED\s+(\S+)/gm)].map((match) => match[1] ?? '')
    for (const name of names.filter((each) => !found.has(each))) {
      const directory = libraryDirectories.find((each) => existsSync(join(root, each, name)))
      if (directory === undefined)
        throw new MusterError('ERR_IMAGE_CONTENT', {
          detail: `${path} needs ${name}, which is missing from the root`,
        })
      found.set(name, `${directory}/${name}`)
      toRead.push(`${directory}/${name}`)
    }
  }
  return [...new Set(['lib64/ld-linux-x86-64.so.2', ...found.values()])].toSorted()
}
