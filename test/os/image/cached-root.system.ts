import { readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { defaultRecipe } from '../../../src/os/image/packages.ts'
import { provideBase } from '../../../src/os/image/stages/base.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { timeFactor } from '../../support/time-factor.ts'

/** Writes half of its archive, and the rest once the file `go` exists. */
const slowMmdebstrap = `#!/bin/sh
cd "$(dirname "$0")"
for word; do case $word in */root.tar) archive=$word ;; esac; done
echo begun | tee -a runs >>"$archive"
while [ ! -e go ] && [ -e runs ]; do sleep 0.05; done
echo ended >>"$archive"
`

it('builds a root once for several builds at a time, and lets one that waits be cancelled', async () => {
  using scratch = scratchDirectory(join(tmpdir(), 'muster-cached-root-'))
  const at = (name: string) => join(scratch.path, name)
  writeFileSync(at('mmdebstrap'), slowMmdebstrap, { mode: 0o755 })
  vi.stubEnv('PATH', `${scratch.path}:${process.env['PATH']}`)
  const said: string[] = []
  const build = (signal?: AbortSignal) =>
    provideBase(at('cache'), defaultRecipe, [], { say: (line) => said.push(line), signal })
  const patience = { timeout: 10_000 * timeFactor }

  const first = build()
  await expect.poll(() => readFileSync(at('runs'), 'utf8'), patience).toBe('begun\n')
  const second = build()
  await expect.poll(() => said.join('\n'), patience).toContain(`waiting for process ${process.pid}`)
  await expect(build(AbortSignal.timeout(100))).rejects.toThrow('aborted')
  writeFileSync(at('go'), '')

  for (const archive of await Promise.all([first, second]))
    expect(readFileSync(archive, 'utf8')).toBe('begun\nended\n')
  expect(readFileSync(at('runs'), 'utf8')).toBe('begun\n')
})
