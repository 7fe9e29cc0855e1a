// Proves the file store on a small tmpfs that fills up.
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { unknownBirth } from '../../../src/core/identity/birth.ts'

it('names a full disk, and keeps the previous state', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'muster-store-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  const script = `
        import { openState } from ${JSON.stringify(join(import.meta.dirname, '../../../src/adapters/store/open-state.ts'))}
        const init = { directory: ${JSON.stringify(directory)}, birth: ${JSON.stringify(unknownBirth)}, createSeed: () => new Uint8Array(32) }
        const put = (bytes) => [{ op: 'put', key: 'plan', value: { bytes: new Uint8Array(bytes) } }]
        const first = await openState(init)
        await first.store.persist(put(10))
        const code = await first.store.persist(put(400_000)).catch((error) => error.code)
        await first.store.persist(put(20))
        await first.store.close()
        const second = await openState(init)
        const { values } = await second.store.load()
        console.log(JSON.stringify([code, second.created, values.plan.bytes.length]))`
  // The mount lives in the child's own mount namespace and ends with it.
  const { stdout } = await promisify(execFile)('unshare', [
    '--mount',
    'sh',
    '-c',
    'mount -t tmpfs -o size=512k none "$1" && exec "$2" --input-type=module -e "$3"',
    'sh',
    directory,
    process.execPath,
    script,
  ])
  expect(JSON.parse(stdout)).toEqual(['ERR_STATE_FULL', false, 20])
})
