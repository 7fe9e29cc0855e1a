// Proves with a mount that never answers that an off-site directory stops neither the bucket nor the agent. Needs root.
import { execFileSync } from 'node:child_process'
import { closeSync, existsSync, mkdirSync, openSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { onShare } from '../../../src/adapters/backups/share.ts'
import { StatusReader, writeStatus } from '../../../src/adapters/backups/status-files.ts'
import { directoryTarget } from '../../../src/adapters/backups/volume-targets.ts'
import { appPaths } from '../../../src/apps/places.ts'
import { createAppPorts } from '../../../src/components/apps.ts'
import { freePort } from '../../../src/lab/vm/free-port.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { startMinio } from '../../support/minio.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const { signal } = new AbortController()
const hung = 'its disk or share is not responding'
const patience = { timeout: 20_000 * timeFactor }

/** A FUSE mount without a server. */
function hang(path: string): Disposable {
  const device = openSync('/dev/fuse', 'r+')
  const options = 'fd=0,rootmode=40000,user_id=0,group_id=0'
  execFileSync('mount', ['-cin', '-t', 'fuse', '-o', options, 'share', path], { stdio: [device] })
  return {
    [Symbol.dispose]() {
      closeSync(device)
      execFileSync('umount', ['-cl', path])
    },
  }
}

describe.skipIf(process.getuid?.() !== 0 || !existsSync('/dev/fuse'))(
  'a hung share (needs root and FUSE)',
  () => {
    it('leaves threads for the own disk, and the bucket gets everything', async () => {
      using root = scratchDirectory(join(tmpdir(), 'muster-share-'))
      await using bucket = await startMinio(`127.0.0.1:${await freePort()}`)
      using reader = new StatusReader(100, {}, signal)
      const [directory, s3, time] = [join(root.path, 'nas'), bucket.target, new VirtualTime()]
      for (const path of [directory, join(root.path, appPaths.directory)])
        mkdirSync(path, { recursive: true })
      const config = { backup: { directory: '/nas', s3 } } as never
      const { offsite } = createAppPorts({ root: root.path, k3sPath: '', config }, {})
      const content = Buffer.from('new')
      const writers = {
        status: () =>
          writeStatus({ name: 'status', content, writer: '' }, { directory, s3 }, root.path, signal),
        release: () => offsite!.save('release', () => ReadableStream.from([content]), content.length, signal),
      }
      {
        using _ = hang(directory)
        const calls = [
          onShare(directory, () => stat(directory), time),
          ...Array.from({ length: 8 }, () => directoryTarget(directory).has!('file')),
        ].map((call) => call.catch(String))
        await stat(root.path)
        await time.pass(120_000)
        for (const call of calls) expect(await call).toContain(hung)
        for (const [name, write] of Object.entries(writers)) {
          await expect(write()).rejects.toThrow(hung)
          expect(await reader.fromBucket(s3, name)).toEqual(content)
        }
      }
      for (const [name, write] of Object.entries(writers))
        await expect
          .poll(() => write().then(() => reader.fromDirectory(directory, name)), patience)
          .toEqual(content)
    })

    it('ends the wait for slow work only when it hangs, and starts none beside it', async () => {
      using share = scratchDirectory(join(tmpdir(), 'muster-share-'))
      const [time, work] = [new VirtualTime(), Promise.withResolvers<void>()]
      const another = (): Promise<string> => onShare(share.path, async () => 'ran', time)
      let outcome = 'waiting'
      onShare(share.path, () => work.promise, time).catch((error: unknown) => (outcome = String(error)))
      for (let seconds = 0; seconds < 600; seconds += 10) await time.pass(10_000).then(another)
      expect(outcome).toBe('waiting')
      {
        using _ = hang(share.path)
        await time.pass(140_000)
        expect(outcome).toContain(hung)
      }
      await sleep(100)
      await expect(another()).rejects.toThrow(hung)
      work.resolve()
      await expect.poll(another, patience).toBe('ran')
    })
  },
)
