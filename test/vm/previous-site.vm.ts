// Proves that a site of the previous release, with its own OS, folder, application and volume, is upgraded by the manual's
// commands while a client writes, and that today's muster restores the backup that the previous one took.
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { parseDocument } from 'yaml'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { withoutJoinDelay } from '../../src/config/index.ts'
import { levelMax } from '../../src/core/model/level.ts'
import { createLab } from '../../src/lab/lab.ts'
import { patience } from '../../src/lab/vm/up.ts'
import { openMedia } from '../../src/os/image/media.ts'
import { signingKey } from '../../src/os/image/signing.ts'
import { imageFiles } from '../../src/os/model/layout.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { releasedSource } from '../lab/support/release.ts'
import { answerTo, committedRows, resetCommitted, storedRows, writeLedger } from '../lab/whole/ledger.ts'
import { networkFile, patientOwner, withWorker, writeKubernetesTree } from './support/emulated-worker.ts'
import { vmUntil } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const previous = '0.4.0'
const source = isSkipped ? undefined : releasedSource(previous)
const lacks = source === undefined && !isSkipped ? ' (SKIPPED: this checkout lacks the history)' : ''
const owner = patientOwner('previous')
const muster = (words: string): Promise<string> => owner.on('laptop', `${owner.home}/bin/muster ${words}`)

it.skipIf(source === undefined)(
  `a site of ${previous} is upgraded with its data${skipNote}${lacks}`,
  async () => {
    await installPrevious()
    await startServer()
    await withWorker(owner, async ({ vms, onWorker, step }) => {
      const levelOf = async (): Promise<unknown> => JSON.parse(await muster('access -o json')).level
      const versions = (): Promise<string[]> =>
        Promise.all([owner.on('h1', 'muster --version'), onWorker('muster --version')])
      for (const version of await versions()) expect(version).toContain(previous)
      await step('a move to the worker', '1.0.0', async () =>
        muster(`volume move ledger/rows --yes --to ${await onWorker('uname -n')}`),
      )
      const saved = committedRows(owner.lab)
      await muster('volume backup ledger/rows')
      const savedAt = new Date().toISOString()

      await owner.installTarball()
      await owner.buildBase('1.1.0', '--tree tree')
      await muster(`iso --base ${owner.home}/1.1.0/muster.base`)
      await step('the upgrade', '1.1.0', () => muster('rollout start'))
      expect(await versions()).toEqual(Array(2).fill(await muster('--version')))
      await vmUntil(
        vms,
        'the cluster raises its level',
        60,
        async () => (await levelOf()) === levelMax || undefined,
      )
      expect(await onWorker('findmnt -no FSTYPE /persist')).toBe('ext4')

      writeLedger(join(owner.home, 'shop/ledger'), '1.1.0')
      await owner.run('cd shop; muster app build ledger')
      await step('a new release', '1.1.0', () => muster(`app apply ${owner.home}/shop/out/ledger-1.1.0.app`))
      await answerTo(owner.lab, '/', /1\.1\.0/)

      const latest = committedRows(owner.lab).at(-1)
      await muster(`volume restore ledger/rows --yes --at ${savedAt}`)
      resetCommitted(owner.lab, saved)
      await step('a backup of the restored volume', '1.1.0', () => muster('volume backup ledger/rows'))
      expect(await storedRows(owner.lab)).not.toContain(latest)
    })
  },
)

/** It differs from the release in one check: it accepts the directory that is a rehearsal's EFI partition. */
async function installPrevious(): Promise<void> {
  using copy = scratchDirectory(join(tmpdir(), 'muster-previous-'))
  cpSync(source!, copy.path, { recursive: true, filter: (path) => path !== join(source!, '.cache') })
  const check = join(copy.path, 'src/os/model/mount-points.ts')
  writeFileSync(
    check,
    readFileSync(check, 'utf8').replace('found === type', '$& || path === systemPaths.esp'),
  )
  await owner.install(copy.path)
}

async function startServer(): Promise<void> {
  await writeKubernetesTree(owner)
  await owner.buildBase('1.0.0', '--tree tree')
  await owner.run('muster init shop --machines 1 --ssh-key id.pub --base 1.0.0/muster.base')
  const site = new SiteFolder(join(owner.home, 'shop'))
  const file = parseDocument(readFileSync(site.path('config'), 'utf8') + patience)
  file.setIn(['muster', 'k3s', 'evict_after'], '30m')
  // The worker would otherwise listen for only 10 s before it bootstraps. The server's file loses this line.
  file.setIn(['muster', 'bootstrap', 'delay'], '87600h')
  file.set('write_files', [networkFile])
  writeFileSync(site.path('config'), file.toString({ lineWidth: 0 }))
  writeLedger(join(site.directory, 'ledger'), '1.0.0')
  await owner.run('cd shop; muster app build ledger; muster iso --app out/ledger-1.0.0.app')

  // `muster lab rehearse` refuses an ISO of this age, because of that check.
  const iso = join(site.path('output'), 'muster.iso')
  const config = withoutJoinDelay(`${openMedia(iso).read(imageFiles.config).toString().trimEnd()}\n`)
  const imageKey = signingKey(site.path('imageKey'), false).publicPem
  const rehearsal = { site, iso, imageKey, hasK3s: false, config, leftOut: [], machines: 1 }
  await createLab({ name: owner.name, nodes: 1, rehearsal, config, pods: true, say: console.log })
  await answerTo(owner.lab, '/', /1\.0\.0/)
}
