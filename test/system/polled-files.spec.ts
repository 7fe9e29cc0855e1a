import { mkdtempDisposableSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, vi } from 'vitest'
import { readPolled } from '../../src/system/polled-files.ts'

it('notices a change that keeps the size and the modification time, and a deletion', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'muster-polled-'))
  let now = 0
  using _ = vi.spyOn(performance, 'now').mockImplementation(() => (now += 5_000))
  const path = join(directory.path, 'key')
  for (const text of ['old', 'new']) {
    await sleep(30)
    writeFileSync(path, text)
    utimesSync(path, 1, 1)
    expect([await readPolled(path), await readPolled(path), await readPolled(path)]).toEqual([
      text,
      text,
      text,
    ])
  }
  rmSync(path)
  expect(await readPolled(path)).toBeUndefined()
})
