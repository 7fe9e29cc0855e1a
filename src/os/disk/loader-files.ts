import { mkdir, open, readFile, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { exists, syncPath } from '../../system/files.ts'
import type { LoaderFiles } from '../ports.ts'
import { guarded, uncache } from './boot-entries.ts'
import { readLoaderVariable } from './loader-choices.ts'

/** Port `LoaderFiles` on the mounted ESP and efivarfs. */
export function createLoaderFiles(
  { run }: { readonly run: RunProgram },
  { esp, variables }: { readonly esp: string; readonly variables: string },
): LoaderFiles {
  return {
    booted: async () => ({
      info: (await readLoaderVariable(variables, 'LoaderInfo')) ?? '',
      path: (await readLoaderVariable(variables, 'LoaderImageIdentifier')) ?? '',
    }),
    read: (path) => readFile(join(esp, path)).catch(() => undefined),
    replace: (path, program) => guarded(esp, () => replace(run, join(esp, path), program)),
  }
}

/** On FAT, a rename onto an existing name changes one directory entry in place, so the name is never missing. */
async function replace(run: RunProgram, path: string, program: Uint8Array): Promise<void> {
  await mkdir(dirname(path), { recursive: true })
  const part = await unusedName(path)
  try {
    await using file = await open(part, 'wx')
    await file.writeFile(program)
    await file.sync()
    await uncache(run, part)
    if (!(await readFile(part)).equals(program))
      throw new MusterError('ERR_DISK', { disk: part, detail: 'read-back verification failed' })
  } catch (error) {
    await rm(part, { force: true })
    throw error
  }
  // While the old file is open, its clusters are not freed. That must not reach the disk before the new entry does.
  const old = await open(path, 'r').catch(() => undefined)
  try {
    await rename(part, path)
    await syncPath(path)
    await syncPath(dirname(path))
  } finally {
    await old?.close()
  }
}

/** What a power loss left may share its clusters with the loader, so it is neither removed nor overwritten. */
async function unusedName(path: string): Promise<string> {
  for (let number = 1; ; number++) {
    const name = join(dirname(path), `new${number}.tmp`)
    if (!(await exists(name))) return name
  }
}
