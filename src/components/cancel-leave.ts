import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { joinsAgainMark } from '../system/machine-marks.ts'
import type { Store } from '../core/ports.ts'

/** Cancels the leave request of a machine that was reset since: otherwise, it would never join again. */
export async function cancelLeave(store: Pick<Store, 'persist'>, stateDirectory: string): Promise<void> {
  const mark = join(stateDirectory, joinsAgainMark)
  if (!existsSync(mark)) return
  await store.persist([{ op: 'put', key: 'leaving', value: { leaving: false } }])
  await rm(mark)
}
