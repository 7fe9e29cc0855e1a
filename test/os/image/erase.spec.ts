// Proves that `muster machine reset --level erase` leaves nothing on the disk: the initrd overwrites every partition, the
// configuration behind the data, so that a power loss only delays it. Plain files are the disk and its partitions.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { keyPaths, luksHeaderBytes } from '../../../src/os/model/layout.ts'
import { performReset, requestReset } from '../../../src/os/install/reset.ts'

const mebibyte = 1_048_576
const scriptOf = (name: string): string =>
  readFileSync(new URL(`../../../src/os/image/initrd/${name}`, import.meta.url), 'utf8')

let top = ''
beforeEach(() => (top = mkdtempSync(join(tmpdir(), 'muster-erase-'))))
afterEach(() => rmSync(top, { recursive: true, force: true }))

const partitions = ['esp', 'a', 'b', 'recovery', 'config', 'persistent'].map((name) => `muster-${name}`)
const fill = (path: string, mebibytes: number): void => {
  writeFileSync(join(top, path), Buffer.alloc(mebibytes * mebibyte, 'a secret '))
}
const isEmpty = (path: string, mebibytes: number): boolean =>
  readFileSync(join(top, path)).equals(Buffer.alloc(mebibytes * mebibyte))

/** Runs the program with the files below `top` in place of those of the kernel, and returns what it says. */
function erase(encrypted = ''): { readonly status: number | null; readonly said: readonly string[] } {
  const script = scriptOf('erase.sh')
    .replaceAll('/sys/', `${top}/sys/`)
    .replaceAll('"/dev/$', `"${top}/dev/$`)
    .replaceAll('>/dev/kmsg', '')
  const { status, stdout } = spawnSync('sh', ['-c', script, 'erase.sh', 'vda', encrypted], {
    encoding: 'utf8',
  })
  return { status, said: stdout.trim().split('\n') }
}

const names = [...partitions.slice(0, 5), 'of the site', 'muster-persistent']

function makeDisk(mebibytes: number): void {
  mkdirSync(join(top, 'dev'))
  fill('dev/vda', 4)
  for (const [index, name] of names.entries()) {
    const directory = join(top, `sys/class/block/vda/vda${index + 1}`)
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, 'partition'), `${index + 1}\n`)
    writeFileSync(join(directory, 'uevent'), `DEVTYPE=partition\nPARTNAME=${name}\n`)
    mkdirSync(join(top, `sys/class/block/vda${index + 1}`))
    writeFileSync(join(top, `sys/class/block/vda${index + 1}/size`), `${mebibytes * 2_048}\n`)
    fill(`dev/vda${index + 1}`, mebibytes)
  }
  writeFileSync(join(top, 'sys/class/block/vda/size'), `${4 * 2_048}\n`)
}

it('overwrites only the keys of an encrypted disk, and the partitions that are not encrypted', () => {
  makeDisk(3)
  expect(erase('1').status).toBe(0)
  expect(names.filter((_, index) => isEmpty(`dev/vda${index + 1}`, 3))).toEqual([
    'muster-config',
    'of the site',
  ])
  expect(readFileSync(join(top, 'dev/vda7')).indexOf('a secret')).toBeGreaterThanOrEqual(luksHeaderBytes)
})

it('overwrites every partition of the disk and both partition tables, the data first', () => {
  makeDisk(2)
  const { status, said } = erase()
  expect(status).toBe(0)
  expect(said.map((line) => /vda\d/.exec(line)?.[0])).toEqual([
    'vda6',
    'vda7',
    'vda5',
    'vda1',
    'vda2',
    'vda3',
    'vda4',
  ])
  for (const index of names.keys()) expect(isEmpty(`dev/vda${index + 1}`, 2)).toBe(true)
  const disk = readFileSync(join(top, 'dev/vda'))
  for (const begin of [0, 3 * mebibyte])
    expect(disk.subarray(begin, begin + mebibyte).every((byte) => byte === 0)).toBe(true)
  expect(statSync(join(top, 'dev/vda')).size).toBe(4 * mebibyte)
})

it('says so when a part of the disk cannot be overwritten', () => {
  mkdirSync(join(top, 'dev/vda1'), { recursive: true })
  mkdirSync(join(top, 'sys/class/block/vda/vda1'), { recursive: true })
  for (const [path, text] of [
    ['vda/size', '4096'],
    ['vda/vda1/partition', '1'],
    ['vda/vda1/uevent', 'PARTNAME=muster-config\n'],
  ] as const)
    writeFileSync(join(top, 'sys/class/block', path), text)
  mkdirSync(join(top, 'sys/class/block/vda1'))
  writeFileSync(join(top, 'sys/class/block/vda1/size'), '2048')
  fill('dev/vda', 2)
  const { status, said } = erase()
  expect(status).toBe(1)
  expect(said).toContain('<5>muster: vda1 could not be fully overwritten')
})

/** Runs `erase` of the initrd, with stubs for what needs a kernel, and returns its lines. It must not complain. */
function eraseAtBoot(stubs: string, dataDisks: readonly string[] = []): readonly string[] {
  mkdirSync(join(top, 'config'), { recursive: true })
  writeFileSync(join(top, 'config/reset.json'), JSON.stringify({ level: 'erase', dataDisks }))
  const functions = scriptOf('init.sh').match(/^erase(_data_disks)?\(\) \{\n[^]*?^\}$/gm) ?? []
  const usual = `umount() { :; }; dmsetup() { :; }; sync() { :; }; tell() { echo "$*"; }; warn() { echo "$*"; }
sleep() { [ "$1" = 10 ] || exit 0; }; poweroff() { echo off; exit; }; within_time() { dataDisk=vdb; }`
  const script = [usual, `top=${top} disk=vda`, stubs, ...functions, 'erase'].join('\n')
  const { status, stdout, stderr } = spawnSync('sh', ['-c', script], { encoding: 'utf8' })
  expect([status, stderr]).toEqual([0, ''])
  return stdout.trim().split('\n')
}

const dataDisk = '0b5e7c1a-3f2d-4e6b-9a8c-1d2e3f4a5b6c'

it.each([
  ['none', '/dev/vda is erased; powering off\noff', false],
  ['vda', '/dev/vda could not be fully erased', false],
  ['vdb', `the data disk with the UUID ${dataDisk} could not be fully erased`, true],
])('erases data disks first, and powers off only if none fails: %s', (failing, verdict, isStillRequested) => {
  const [first, second, ...rest] = eraseAtBoot(`sh() { echo "$2"; [ "$2" != ${failing} ]; }`, [dataDisk])
  expect([first, second]).toEqual(['vdb', 'vda'])
  expect(rest.join('\n').split(': destroy it')[0]).toBe(verdict)
  expect(readFileSync(join(top, 'config/reset.json'), 'utf8').includes(dataDisk)).toBe(isStillRequested)
})

it('overwrites all of an encrypted disk that held other data before', () => {
  const erased = (): readonly string[] => eraseAtBoot('encrypted=1; sh() { echo "keys only: [$3]"; exit; }')
  expect(erased()).toEqual(['keys only: [1]'])
  mkdirSync(join(top, 'config', keyPaths.directory), { recursive: true })
  writeFileSync(join(top, 'config', keyPaths.wasUsed), '')
  expect(erased()).toEqual(['keys only: []'])
})

/** What the initrd does with the disk in each mode. */
const steps =
  /^case \$mode in\n(?: {2}.*\n)*? {2}installed\)\n[^]*?^esac$/m.exec(scriptOf('init.sh'))?.[0] ?? ''

it('is done by the next boot, before the data are mounted, and only when it was asked for', async () => {
  const stubs = `mount_ext4() { echo "$1"; }
mount_persistent() { echo muster-persistent; }
bind() { :; }; refuse_clone() { :; }; put_machine_id() { :; }; warn() { echo "$*"; }; cat() { :; }
erase() { echo erase; exit; }`
  const boot = (): readonly string[] =>
    execFileSync('sh', ['-c', `${stubs}\nmode=installed top=${top}\n${steps}`], { encoding: 'utf8' })
      .trim()
      .split('\n')
  mkdirSync(join(top, 'config'))
  const installer = createInstaller()
  expect(boot()).toEqual(['muster-config', 'muster-persistent'])
  await requestReset(installer, top, { level: 'factory', left: true })
  expect(boot()).toEqual(['muster-config', 'muster-persistent'])
  await requestReset(installer, top, { level: 'erase', left: true })
  expect(boot()).toEqual(['muster-config', 'erase'])
  // An image of before knows nothing of it, and does not take it for another reset.
  const { restart, notes } = await performReset(installer, top, '/dev/x')
  expect([restart, notes]).toEqual([false, ['this image did not erase the disk: nothing was reset']])
})

it.each(['installed', 'recovery'])('a clone stops in the mode %s before it takes the machine id', (mode) => {
  const stubs = `mount_ext4() { :; }; grep() { case $* in *machine-id) exit 1 ;; esac; false; }
put_machine_id() { exit 1; }; refuse_clone() { echo refused; exit; }`
  mkdirSync(join(top, 'etc'), { recursive: true })
  expect(String(execFileSync('sh', ['-c', `${stubs}\nmode=${mode} top=${top}\n${steps}`]))).toBe('refused\n')
})
