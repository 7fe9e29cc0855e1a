// Proves that today's image runs on a disk that muster 0.2.0 has installed, with its partitions, ext4 and the boot loader of
// Debian 12. The machine keeps its id and its data. Its boot loader is replaced, and the power may fail at any write of that.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { configPaths, imageFiles, loaderPaths, partitionNames } from '../../../src/os/model/layout.ts'
import { readUki } from '../../../src/os/model/uki.ts'
import { releasedSource } from '../../lab/support/release.ts'
import { BootPartition } from '../support/boot-partition.ts'
import { isoOf } from '../support/images.ts'
import { writePublicKey } from '../support/installed-lab.ts'
import { lots } from '../support/lots.ts'
import { mustExec, withVms } from '../support/machines.ts'
import { NbdServer } from '../support/nbd.ts'
import { debugfs, stageUpgrade } from '../support/prepared-disk.ts'
import { bootImage, DiskRecorder, type RecordedDisk } from '../support/recorded-disk.ts'
import { becomesGood, restart } from '../support/slots.ts'
import { VolatileDisk } from '../support/volatile-disk.ts'
import { remainsAfter } from '../support/write-log.ts'
import { releasedIso } from './released-iso.ts'

const release = '0.2.0'

export async function checkOlderDisk(): Promise<void> {
  // Today's image comes first: its build makes the signing key.
  isoOf('a')
  const iso = releasedIso(release)
  await withVms({ name: 'older-disk', nodes: 1, iso, start: false, k3s: false }, async (lab) => {
    const machineId = await prepareOlderDisk(lab, iso)
    const kept = { machineId, fileSystem: 'ext4', data: 'kept' }
    const disk = new VolatileDisk(lab.paths('m1').disk, undefined, (event) => recorder.record(event))
    const recorder = new DiskRecorder(disk)
    const server = new NbdServer(join(lab.state.directory, 'nbd.sock'), disk)
    await server.listen()
    try {
      await lab.start('m1', { disk: server.url })
      await becomesGood(lab, 'm1', 'a', 1, 360)
      expect(await factsOf(lab)).toEqual({ ...kept, loader: '252' })
      await restart(lab, 'm1')
      await becomesGood(lab, 'm1', 'a', 2, 360)
      expect(await factsOf(lab)).toEqual({ ...kept, loader: '257' })
      const recorded = await recorder.finish({ a: bootImage('a'), b: bootImage('a') })
      // The firmware of a disk that was installed elsewhere boots the fallback path.
      expect(loadersAfterCuts(recorded, iso, join(lab.state.directory, 'esp.img'))).toEqual([
        'old old',
        'new old',
        'new new',
      ])
    } finally {
      await lab.cut('m1')
      await server.close()
      disk.close()
    }
  })
}

/**
 * Lets that release install its image, and stages today's. The old image never boots: it would bootstrap a cluster at a
 * level that today's muster does not support. Returns the machine's id.
 */
async function prepareOlderDisk(lab: VmLab, iso: string): Promise<string> {
  const { directory } = lab.state
  const { disk } = lab.paths('m1')
  const image = join(dirname(iso), 'image')
  const flags = ['--device', disk, '--source', `dir:${image}`, '--config', join(directory, 'config.yaml')]
  // In that release, `--verify-key` was called `--key`.
  const install = ['src/cli/main.ts', 'install', ...flags, '--key', writePublicKey(directory)]
  execFileSync(process.execPath, install, { cwd: releasedSource(release), stdio: 'pipe' })
  writeFileSync(join(directory, 'note'), 'kept\n')
  await debugfs(disk, partitionNames.persistent, `write ${join(directory, 'note')} note`)
  const { imageId } = readUki(readFileSync(join(image, imageFiles.installed)))!
  await stageUpgrade(disk, imageId, 'a', null)
  return (await debugfs(disk, partitionNames.config, `cat /${configPaths.machineId}`)).trim()
}

async function factsOf(lab: VmLab): Promise<Readonly<Record<string, string>>> {
  const shell = async (line: string): Promise<string> =>
    (await mustExec(lab, 'm1', ['sh', '-c', line])).trim()
  return {
    loader: await shell(
      "tr -d '\\0' </sys/firmware/efi/efivars/LoaderInfo-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f | grep -ao 'boot [0-9]*' | cut -c6-",
    ),
    machineId: await shell('cat /etc/machine-id'),
    fileSystem: await shell('findmnt -no FSTYPE /persist'),
    data: await shell('cat /persist/note'),
  }
}

/** What a power loss after any write leaves at the fallback path and at the firmware's, in the order of first occurrence. */
function loadersAfterCuts(
  { events, esp, heldBefore }: RecordedDisk,
  oldIso: string,
  scratch: string,
): readonly string[] {
  const hashOf = (path: string): string =>
    createHash('sha256')
      .update(readFileSync(join(dirname(path), 'image', imageFiles.loader)))
      .digest('hex')
  const names = new Map([
    [hashOf(oldIso), 'old'],
    [hashOf(isoOf('a')), 'new'],
  ])
  const partition = new BootPartition(scratch, esp, events)
  const seen = new Set<string>()
  const random = lots(1)
  for (let count = heldBefore; count <= events.length; count++) {
    for (const lot of [() => 0, () => 0.5, ...Array.from({ length: 6 }, () => random)]) {
      const files = partition.read(remainsAfter(events, count, lot))
      const nameAt = (path: string): string =>
        names.get(files.find((one) => one.path === path)?.hash ?? '') ?? 'broken'
      seen.add(loaderPaths('x86_64').map(nameAt).join(' '))
    }
  }
  partition.close()
  process.stdout.write(
    `${events.length - heldBefore} writes and flushes, ${partition.readings} different boot partitions\n`,
  )
  return [...seen]
}
