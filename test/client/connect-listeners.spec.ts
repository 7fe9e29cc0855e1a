// Proves that other users of the operator's computer cannot use a running `muster connect`.
import { chmodSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { listenForCommands } from '../../src/client/connect/listeners.ts'

it('listens only in a directory that no other user can open, and leaves nothing there', async () => {
  const parent = mkdtempSync(join(tmpdir(), 'muster-connect-'))
  onTestFinished(() => rmSync(parent, { recursive: true }))
  const directory = join(parent, 'run')
  const listener = await listenForCommands(directory, {} as never)
  expect([statSync(directory).mode & 0o777, readdirSync(directory)]).toEqual([0o700, ['socket']])
  listener[Symbol.dispose]()
  expect(readdirSync(directory)).toEqual([])
  chmodSync(directory, 0o750)
  await expect(listenForCommands(directory, {} as never)).rejects.toThrow('mode 0700')
})
