// Proves what a rehearsal cannot: pods and volumes on the image's own kernel, with cgroup v2 and the initrd's mounts. The site
// begins with the previous release, and is upgraded while a client writes. Today's muster restores the backup that the
// previous one took.
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { levelMax } from '../../src/core/model/level.ts'
import { previousRelease } from '../lab/support/release.ts'
import {
  answerTo,
  committedRows,
  moreRows,
  resetCommitted,
  storedRows,
  writeLedger,
} from '../lab/whole/ledger.ts'
import { timeFactor } from '../support/time-factor.ts'
import { vmUntil } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { patientOwner, withWorker, type Worker } from './worker/emulated-worker.ts'
import { chooseImage } from './worker/rollout-object.ts'
import { installToday, startPreviousSite } from './worker/site.ts'

const owner = patientOwner('worker')
const muster = (words: string): Promise<string> => owner.on('laptop', `${owner.home}/bin/muster ${words}`)

it.skipIf(isSkipped)(
  `an emulated worker of ${previousRelease} is upgraded, and keeps every row of its pod${skipNote}`,
  async () => {
    await startPreviousSite(owner)
    await withWorker(owner, async (worker) => {
      const { vms, onWorker, step } = worker
      for (const version of await versions(worker)) expect(version).toContain(previousRelease)
      await step('a move to the worker', '1.0.0', async () =>
        muster(`volume move ledger/rows --yes --to ${await onWorker('uname -n')}`),
      )
      const saved = committedRows(owner.lab)
      await muster('volume backup ledger/rows')
      const savedAt = new Date().toISOString()

      await upgradeSite(worker)
      await releaseApplication(worker)

      const latest = committedRows(owner.lab).at(-1)
      await muster(`volume restore ledger/rows --yes --at ${savedAt}`)
      resetCommitted(owner.lab, saved)
      await step('a backup of the restored volume', '1.1.0', () => muster('volume backup ledger/rows'))
      expect(await storedRows(owner.lab)).not.toContain(latest)

      await step('a failed upgrade', '1.1.0', () => expect(rollOut('1.2.0')).rejects.toThrow(/halted/i))
      expect(vms.console('m1')).toContain('the image cannot be mounted')
      await step('a power cut', '1.1.0', () => moreRows(owner.lab).then(() => vms.restart('m1')))
    })
  },
  7_200_000 * timeFactor,
)

async function upgradeSite(worker: Worker): Promise<void> {
  const { vms, onWorker, step } = worker
  await installToday(owner)
  await step('an OS upgrade from Kubernetes', '1.1.0', () => chooseImage(owner, '1.1.0'))
  expect(await versions(worker)).toEqual(Array(2).fill(await muster('--version')))
  const levelOf = async (): Promise<unknown> => JSON.parse(await muster('access -o json')).level
  await vmUntil(
    vms,
    'the cluster raises its level',
    60,
    async () => (await levelOf()) === levelMax || undefined,
  )
  expect(await onWorker('stat --file-system --format=%T /sys/fs/cgroup')).toBe('cgroup2fs')
  expect(await onWorker('stat --file-system --format=%T /persist')).toBe('xfs')
  // What Kairos' keys have asked for. /data does not persist, so the new image has written its file.
  expect
    .soft(await onWorker('cat /proc/cmdline; blkid; ls /data'))
    .toMatch(/mitigations=off[^]*TYPE="ext3"[^]*k3s-was-ready/)
}

async function releaseApplication({ step }: Worker): Promise<void> {
  writeLedger(join(owner.home, 'shop/ledger'), '1.1.0')
  await owner.run('cd shop; muster app build ledger')
  await step('a new release', '1.1.0', () => muster(`app apply ${owner.home}/shop/out/ledger-1.1.0.app`))
  await answerTo(owner.lab, '/', /1\.1\.0/)
}

async function rollOut(version: string): Promise<void> {
  await muster(`iso --base ${owner.home}/${version}/muster.base`)
  await muster('rollout start')
}

/** The versions of muster on the server and on the worker. */
function versions({ onWorker }: Worker): Promise<readonly string[]> {
  return Promise.all([owner.on('h1', 'muster --version'), onWorker('muster --version')])
}
