// Proves that files have the mode that they are given, and that everybody can reach them, whatever the agent's umask is.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'

it('leaves the directories above a file open to look into, with the umask of a service', () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-disk-'))
  const module = new URL('../../src/system/files.ts', import.meta.url).href
  // A thread cannot have an umask of its own.
  const script = `
    import { writeDurably } from ${JSON.stringify(module)}
    process.umask(0o077)
    await writeDurably(${JSON.stringify(join(directory, 'a/b/file'))}, '', 0o640)`
  try {
    execFileSync(process.execPath, ['--input-type=module-typescript', '-e', script])
    const modeOf = (path: string): number => statSync(join(directory, path)).mode & 0o777
    expect(['', 'a', 'a/b', 'a/b/file'].map(modeOf)).toEqual([0o700, 0o755, 0o755, 0o640])
  } finally {
    rmSync(directory, { recursive: true })
  }
})
