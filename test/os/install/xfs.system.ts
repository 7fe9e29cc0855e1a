// Proves, with the real tools and this kernel, that a new installation and its data disks get XFS where its image can mount
// that, that no other image follows, and that the installer finds volumes there. test/vm/worker.vm.ts boots such a disk.
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync, randomUUID, sign } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { runProgram } from '../../../src/adapters/exec.ts'
import { DataDisks } from '../../../src/os/boot/data-disks.ts'
import { mountDataDisk } from '../../../src/os/boot/data-mounts.ts'
import { factsOf } from '../../../src/os/disk/disk-facts.ts'
import { readTable, regionOf } from '../../../src/os/install/read-table.ts'
import { withDisk } from '../../../src/os/install/survey-disks.ts'
import { partitionNames } from '../../../src/os/model/layout.ts'
import type { DiskRegion } from '../../../src/os/ports.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { dataDiskFaults } from '../../../src/system/data-disk-state.ts'
import { muster } from '../../cli/fake-agent.ts'
import { skipNote } from '../../support/skip-note.ts'
import { DirectoryMachine } from '../boot/directory-machine.ts'
import { type FakeImage, fakeImage } from './support/fake-image.ts'

const { publicKey, privateKey } = generateKeyPairSync('ed25519')
const architecture = process.arch === 'arm64' ? 'aarch64' : 'x86_64'
const image = (version: string, hasXfs: boolean): FakeImage => fakeImage({ version, architecture, hasXfs })
const obstacle = process.getuid?.() === 0 ? '' : 'mounting needs root'
const installer = createInstaller()
const must = (...argv: [string, ...string[]]): string =>
  execFileSync(argv[0], argv.slice(1), { encoding: 'utf8', stdio: 'pipe' })

let machine: DirectoryMachine
let disk = ''
const at = (path: string): string => join(machine.root, path)

function newDisk(name: string, mebibytes: number): string {
  writeFileSync(at(name), '')
  truncateSync(at(name), mebibytes * 2 ** 20)
  return at(name)
}

/** Writes an image to a directory, and returns the flags that name it. */
function sourceOf({ manifest, manifestBytes, files }: FakeImage): readonly string[] {
  const all = {
    ...files,
    'manifest.json': manifestBytes,
    'manifest.sig': sign(null, manifestBytes, privateKey),
  }
  mkdirSync(at(manifest.version), { recursive: true })
  for (const [name, bytes] of Object.entries(all)) writeFileSync(at(`${manifest.version}/${name}`), bytes)
  return ['--source', `dir:${at(manifest.version)}`, '--verify-key', at('key.pem'), '--root', machine.root]
}

function install(from: FakeImage, flags: readonly string[] = [], config = 'hostname: here') {
  machine.file('/site.yaml', `#cloud-config\n${config}\n`)
  return muster(['install', '--device', disk, '--config', at('site.yaml'), ...sourceOf(from), ...flags])
}

const regionNamed = (name: string): Promise<DiskRegion> =>
  withDisk(installer, disk, 'read', async (one) => regionOf((await readTable(one))!, name, one)!)

const typeAt = (path: string, offset: number): string =>
  must('blkid', '--probe', `--offset=${offset}`, '--output=value', '--match-tag=TYPE', path).trim()

/** Runs a script in the mounted persistent partition. */
async function onPersistent(script: string): Promise<string> {
  const { offset, bytes } = await regionNamed(partitionNames.persistent)
  const mount = `mount -o loop,offset=${offset},sizelimit=${bytes} ${disk} ${at('persist')}`
  return must('unshare', '--mount', 'sh', '-ec', `${mount}; cd ${at('persist')}; ${script}`)
}

/** Copies what the initrd would have mounted. */
async function boot({ manifest }: FakeImage): Promise<void> {
  mkdirSync(at('efi/EFI'), { recursive: true })
  must('env', 'MTOOLS_SKIP_CHECK=1', 'mcopy', '-s', '-n', '-i', `${disk}@@1M`, '::/EFI/Linux', at('efi/EFI/'))
  const config = await regionNamed(partitionNames.config)
  machine.file(
    '/config/install.json',
    (await withDisk(installer, disk, 'read', (one) => one.readTextFile(config, 'install.json')))!,
  )
  machine.file(
    '/run/muster/boot.json',
    JSON.stringify({ mode: 'installed', imageId: manifest.imageId, disk, partition: 'muster-a' }),
  )
  machine.file(
    '/config/images.json',
    JSON.stringify({
      format: 1,
      highestEpoch: 1,
      blessed: [manifest.imageId],
      rejected: [],
      trial: null,
      baseline: null,
    }),
  )
  must('mv', at('efi/EFI/Linux/muster_1+3.efi'), at('efi/EFI/Linux/muster_1.efi'))
}

/** Lets the machine format an empty data disk, and returns the type of its file system. */
async function formatDataDisk(mebibytes: number): Promise<string> {
  const name = `data${randomUUID().slice(0, 8)}`
  const path = newDisk(name, mebibytes)
  const device = { path, type: 'disk', size: statSync(path).size, serial: name, fstype: null }
  const disks = new DataDisks(machine, {
    ...installer,
    readDisks: async () => [factsOf(device as never, [], [])],
  })
  const { faults } = await disks.mount({ data_disks: [{ name: `${name}-long`, mount: `/srv/${name}` }] })
  expect(faults).toEqual([])
  return typeAt(path, 2 ** 20)
}

describe.skipIf(obstacle !== '')(`XFS${skipNote(obstacle)}`, () => {
  beforeEach(() => {
    machine = new DirectoryMachine('none')
    mkdirSync(at('persist'))
    machine.file('/key.pem', String(publicKey.export({ type: 'spki', format: 'pem' })))
    disk = newDisk('disk', 4_096)
  })
  afterEach(() => rmSync(machine.root, { recursive: true }))

  it('is given to a new installation and its data disks, and keeps out an image that cannot mount it', async () => {
    expect(await install(image('1', true))).toMatchObject({
      code: 0,
      stderr: expect.not.stringContaining('ext4'),
    })
    expect(await onPersistent('echo text >a; cp --reflink=always a b; stat -f -c %T b')).toBe('xfs\n')
    await boot(image('1', true))
    expect([await formatDataDisk(600), await formatDataDisk(100)]).toEqual(['xfs', 'ext4'])
    const { mtimeMs } = statSync(disk)
    expect(await muster(['upgrade', '--force', ...sourceOf(image('2', false))])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('cannot mount XFS'),
    })
    expect(statSync(disk).mtimeMs).toBe(mtimeMs)
    expect(await muster(['upgrade', ...sourceOf(image('3', true))])).toMatchObject({ code: 0 })
  })

  it.each([
    ['the image lacks it', false, undefined, /gets ext4.*the image does not support XFS/],
    ['the configuration says so', true, 'install: {partitions: {persistent: {fs: ext4}}}', /done/],
  ])('gives way to ext4 if %s', async (_, hasXfs, config, said) => {
    await install(image('0', true))
    expect(await install(image('1', hasXfs), ['--force'], config)).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(said),
    })
    expect(await onPersistent('ls')).toBe('lost+found\n')
    // The initrd tells them apart by the first bytes.
    const { offset } = await regionNamed(partitionNames.persistent)
    expect(await withDisk(installer, disk, 'read', (one) => one.read(offset, 4))).toEqual(Buffer.alloc(4))
    await boot(image('1', hasXfs))
    expect(await formatDataDisk(600)).toBe('ext4')
    expect(await muster(['upgrade', ...sourceOf(image('2', false))])).toMatchObject({ code: 0 })
  })

  it('is searched for volumes after a power cut without a write, and refused if it is damaged', async () => {
    const one = image('1', true)
    await install(one)
    await onPersistent(`mkdir -p var/lib/rancher/k3s/storage/pvc-${'a'.repeat(36)}_shop_db`)
    await onPersistent('touch late; xfs_io -x -c "shutdown -f" .')
    const { mtimeMs } = statSync(disk)
    expect(await install(one, ['--force'])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('--accept-loss shop/db`'),
    })
    expect(statSync(disk).mtimeMs).toBe(mtimeMs)
    const { offset } = await regionNamed(partitionNames.persistent)
    await withDisk(installer, disk, 'claim', (open) => open.write(offset + 4_096, Buffer.alloc(2 ** 20, 'x')))
    expect(await install(one, ['--force', '--accept-loss', 'shop/db'])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(`--accept-loss ${disk}`),
    })
    expect(await install(one, ['--force', '--accept-loss', disk])).toMatchObject({ code: 0 })
    expect(must('losetup', '--associated', disk)).toBe('')
  })

  it('is mounted as a data disk, which counts as failed once the kernel has shut it down', async () => {
    must('mkfs.xfs', '-q', disk)
    mkdirSync(at('srv'))
    must('mount', '-t', 'tmpfs', 'cover', at('srv'))
    using undo = new DisposableStack()
    undo.defer(() => void must('umount', at('srv')))
    await mountDataDisk(
      { root: machine.root, run: runProgram, say: machine.say, fetch: machine.fetch },
      disk,
      '/srv',
    )
    machine.file('/sys/class/block/sdb1/size', '')
    machine.file(
      '/run/muster/data-disks.json',
      JSON.stringify({ faults: [], mounted: [{ name: 'a', mount: '/srv', partition: 'sdb1' }] }),
    )
    expect(await dataDiskFaults(machine.root)).toEqual([])
    must('xfs_io', '-x', '-c', 'shutdown', at('srv'))
    expect(await dataDiskFaults(machine.root)).toMatchObject([{ message: 'the data disk "a" has failed' }])
  })

  it.each([
    ['XFSB', 'mount -t xfs -o noatime DISK /top/persist'],
    ['\0\0\0\0', 'mount_ext4 muster-persistent /persist rw'],
  ])('is told from ext4 by the initrd: %j', (head, call) => {
    const initrd = readFileSync(new URL('../../../src/os/image/initrd/init.sh', import.meta.url), 'utf8')
    const stubs = ['mount', 'mount_ext4'].map((name) => `${name}() { echo ${name} "$@"; }`).join('\n')
    const script = `${/^mount_persistent\(\) \{\n[^]*?^\}$/m.exec(initrd)?.[0]}
${stubs}
modprobe() { :; }
device_of() { echo ${disk}; }
top=/top; mount_persistent`
    writeFileSync(disk, head)
    expect(must('busybox', 'sh', '-c', script).trim()).toBe(call.replace('DISK', disk))
  })
})
