import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { newNetwork } from '../../../src/client/operator.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { configPaths, espPaths, partitionNames } from '../../../src/os/model/layout.ts'
import type { HealthBaseline } from '../../../src/os/model/records.ts'
import type { BootFacts } from '../../../src/os/model/slots.ts'
import { bless } from '../../../src/os/install/boot-records.ts'
import { installOnPath } from '../../../src/os/install/install-machine.ts'
import { readInstallOptions } from '../../../src/os/install/install-options.ts'
import { openImage } from '../../../src/os/install/open-image.ts'
import { readTable, regionOf } from '../../../src/os/install/read-table.ts'
import { upgradeImage } from '../../../src/os/install/upgrade-image.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { isoOf, type VariantName } from './images.ts'
import { writePublicKey } from './installed-lab.ts'

// Prepares a disk on which one image is good, and a newer one waits for its first boot. The installer and the upgrade run
// on this machine, because an emulated one would need many minutes.

const installer = createInstaller()

/**
 * Installs `good` on a file, marks it as good and upgrades to `next`. `baseline`: abilities before the upgrade; without
 * k3s among them, the machine does not run it.
 */
export async function prepareDisk(
  disk: string,
  good: VariantName,
  next: VariantName,
  baseline: HealthBaseline | null,
): Promise<void> {
  // The first build makes the key that signs images.
  isoOf(good)
  writeFileSync(disk, '', { mode: 0o600 })
  truncateSync(disk, 8 * 2 ** 30)
  const verify = await installer.readKeys([writePublicKey(dirname(disk))])
  const { token } = newNetwork({ name: 'prepared' })
  const enabled = baseline?.['k3sReady'] === true
  const text = `#cloud-config
muster:
  token: ${token}
  admission: open
  bootstrap: {expect: 1, delay: 10s}
  k3s: {enabled: ${enabled}}
`
  const { imageId } = await installOnPath(installer, disk, {
    options: readInstallOptions({}).options,
    source: sourceOf(good),
    verify,
    cloudConfig: [{ name: '20_medium.yaml', text }],
    onProgress: () => undefined,
    say: () => undefined,
    runStage: async () => undefined,
  })
  await stageUpgrade(disk, imageId, next, baseline)
}

/** Marks the image of a disk that has never booted as good, and upgrades to `next`. */
export async function stageUpgrade(
  disk: string,
  imageId: string,
  next: VariantName,
  baseline: HealthBaseline | null,
): Promise<void> {
  using scratch = scratchDirectory(join(tmpdir(), 'muster-disk-'))
  const verify = await installer.readKeys([writePublicKey(scratch.path)])
  const boot: BootFacts = { mode: 'installed', imageId, place: 'a' }
  const target = await installer.openDisk(disk, 'write')
  try {
    const table = await readTable(target)
    const offsetOf = (name: string): number => regionOf(table!, name, target)!.offset
    const esp = `${disk}@@${offsetOf(partitionNames.esp)}`
    const config = `${disk}?offset=${offsetOf(partitionNames.config)}`
    // Not every kernel can mount FAT, so the boot entries and the records are copied out and back.
    const directory = join(scratch.path, 'entries')
    mkdirSync(directory)
    must('mcopy', '-n', '-i', esp, `::/${espPaths.entries}/*`, directory)
    const record = join(scratch.path, configPaths.images)
    writeFileSync(record, must('debugfs', '-R', `cat /${configPaths.images}`, config))
    const entries = installer.openEntries(directory)
    const kept = { records: installer.openText(record), knownEpochs: async () => [] }
    await bless({ entries, ...kept }, boot, 0)
    const source = await installer.openSource(sourceOf(next))
    const components = { disk: target, entries, ...kept, image: await openImage(source, verify) }
    await upgradeImage(components, {
      boot,
      architecture: 'x86_64',
      runningEpoch: 0,
      look: async () => baseline,
      force: false,
      onProgress: () => undefined,
    })
    await source.close()
    must('mdel', '-i', esp, `::/${espPaths.entries}/*`)
    for (const name of readdirSync(directory))
      must('mcopy', '-n', '-i', esp, join(directory, name), `::/${espPaths.entries}/${name}`)
    must('debugfs', '-w', '-R', `rm /${configPaths.images}`, config)
    must('debugfs', '-w', '-R', `write ${record} /${configPaths.images}`, config)
    if (must('debugfs', '-R', `cat /${configPaths.images}`, config) !== readFileSync(record, 'utf8'))
      throw new Error('the records were not put on the disk')
  } finally {
    await target.close()
  }
}

/** Runs a request of debugfs on an ext4 partition of a disk that is not in use. Returns its output. */
export async function debugfs(disk: string, partition: string, request: string): Promise<string> {
  const target = await installer.openDisk(disk, 'read')
  const { offset } = regionOf((await readTable(target))!, partition, target)!
  await target.close()
  return must('debugfs', '-w', '-R', request, `${disk}?offset=${offset}`)
}

function sourceOf(name: VariantName): string {
  return `dir:${join(dirname(isoOf(name)), 'image')}`
}

function must(program: string, ...argv: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync(program, argv, {
    encoding: 'utf8',
    env: { ...process.env, MTOOLS_SKIP_CHECK: '1' },
  })
  if (status !== 0) throw new Error(`${program} ${argv.join(' ')}: ${stderr}`)
  return stdout
}
