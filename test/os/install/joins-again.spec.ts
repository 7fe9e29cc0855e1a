// Proves that a machine whose data was reset joins its cluster again, although it said goodbye before.
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { OpenedState } from '../../../src/adapters/store/open-state.ts'
import { openState } from '../../../src/adapters/store/open-state.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { cancelLeave } from '../../../src/components/cancel-leave.ts'
import { unknownBirth } from '../../../src/core/identity/birth.ts'
import { performReset, requestReset } from '../../../src/os/install/reset.ts'

let root = ''
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-again-'))
  mkdirSync(join(root, 'persist'))
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

const leaving = (value: boolean): object => ({ leaving: value })

/** One start of the agent, as far as its state goes. */
async function start(act?: (store: OpenedState['store']) => Promise<void>): Promise<unknown> {
  const directory = join(root, 'config/state')
  const createSeed = (): Uint8Array => new Uint8Array(32).fill(1)
  const { store } = await openState({ directory, birth: unknownBirth, createSeed })
  await cancelLeave(store, directory)
  await act?.(store)
  const { values } = await store.load()
  await store.close()
  return values.leaving
}

it.each(['soft', 'data'] as const)('a goodbye and a reset of level %s', async (level) => {
  const sayGoodbye = (store: OpenedState['store']): Promise<void> =>
    store.persist([{ op: 'put', key: 'leaving', value: leaving(true) }])
  await start(sayGoodbye)
  const installer = createInstaller()
  await requestReset(installer, root, { level, left: true })
  await performReset(installer, root, '/dev/x')
  expect(await start()).toEqual(leaving(level === 'soft'))
  expect(existsSync(join(root, 'config/state/joins-again'))).toBe(false)
  // A later goodbye stays.
  await start(sayGoodbye)
  expect(await start()).toEqual(leaving(true))
})
