// Proves that only an empty disk is formatted, also across power cuts, and that k3s is off without its data. Disks are files,
// which the real wipefs, mke2fs and debugfs work on; mounts are only noted. test/vm/data-disks.vm.ts has real ones.
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { copyFileSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { parseOperatorKey } from '../../../src/adapters/crypto/operator-key.ts'
import { newOperatorKey } from '../../../src/components/keys.ts'
import { openOwnDisk } from '../../../src/components/own-disk.ts'
import { k3sWhereAllowed } from '../../../src/components/without-k3s.ts'
import { actionFor, readConfig } from '../../../src/config/index.ts'
import { DataDisks } from '../../../src/os/boot/data-disks.ts'
import { factsOf } from '../../../src/os/disk/disk-facts.ts'
import { installRule } from '../../../src/os/install/install-options.ts'
import { resetDataDisks, resetScope } from '../../../src/os/install/reset-data-disks.ts'
import { withDisk } from '../../../src/os/install/survey-disks.ts'
import type { InstallerComponents } from '../../../src/os/ports.ts'
import { newRecoveryKey, openRecoveryCode } from '../../../src/os/secure/recovery-key.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { imageToolsLacking } from '../../support/image-tools.ts'
import { skipNote } from '../../support/skip-note.ts'
import { DirectoryMachine } from './directory-machine.ts'

const volumes = { name: 'volumes', mount: '/var/lib/longhorn' }
const real = createInstaller()
let machine: DirectoryMachine
let attached: string[] = []
let writesLeft = Infinity

const installer: InstallerComponents = {
  ...real,
  run: (argv) => machine.run(argv),
  readDisks: async () =>
    attached.map((path) => {
      const found = execFileSync('wipefs', ['--noheadings', '--output=TYPE', path], { encoding: 'utf8' })
      const device = { path, type: 'disk', size: statSync(path).size, serial: basename(path), fstype: null }
      return factsOf(device as never, found.split(/\s+/).filter(Boolean), [])
    }),
  async openDisk(path, mode) {
    const disk = await real.openDisk(path, mode)
    const flush = disk.flush.bind(disk)
    disk.flush = () => (writesLeft-- <= 0 ? Promise.reject(new Error('power cut')) : flush())
    // An encrypted file system needs the device mapper.
    const make = disk.makeFileSystem.bind(disk)
    disk.makeFileSystem = async (region, wanted) => (wanted.key ? undefined : make(region, wanted))
    return disk
  },
}

function newDisk(name: string, content: Uint8Array | string = ''): string {
  const path = join(machine.root, name)
  writeFileSync(path, content)
  truncateSync(path, 16 * 2 ** 20)
  machine.file(`/sys/class/block/${name}1/size`, '')
  return path
}

/** Boots with these disks, and returns why k3s is off. */
async function boot(disks: string[], rules: object[] = [volumes]): Promise<string> {
  attached = disks
  machine.ran.length = 0
  rmSync(join(machine.root, '/run/muster/data-disks.json'), { force: true })
  await new DataDisks(machine, installer).mount({ data_disks: rules }, true)
  return whyOff()
}

async function whyOff(): Promise<string> {
  const k3s = k3sWhereAllowed({ observe: async () => ({}) } as never, { enabled: true, root: machine.root })
  const { off, offText } = await k3s.observe()
  return off === undefined ? '' : offText!.message
}

const debugfs = (disk: string, command: string) =>
  execFileSync('debugfs', ['-w', '-R', command, `${disk}?offset=1048576`], {
    encoding: 'utf8',
    stdio: 'pipe',
  })
const mounts = () => machine.ran.filter(([program]) => program === 'mount').map((words) => words.at(-2))

async function diskWithVolume(name = 'first'): Promise<string> {
  const disk = newDisk(name)
  expect(await boot([disk])).toBe('')
  debugfs(disk, 'mkdir pvc')
  return disk
}

describe.skipIf(imageToolsLacking !== '')(`a data disk${skipNote(imageToolsLacking)}`, () => {
  beforeEach(() => {
    machine = new DirectoryMachine()
    machine.programs.set('findmnt', () => ({ exitCode: 1 }))
  })
  afterEach(() => rmSync(machine.root, { recursive: true }))

  it('is found again by its UUID, and an empty one takes its place only after it is forgotten', async () => {
    const [disk, spare] = [await diskWithVolume(), newDisk('spare')]
    expect(await boot([spare, disk])).toBe('')
    expect(mounts().at(-1)).toBe('/dev/first1')
    expect(debugfs(disk, 'ls')).toContain('pvc')
    await expect(new DataDisks(machine, installer).forget('volumes')).rejects.toThrow('is mounted')
    for (const [source, options, why] of [
      ['/', 'rw,errors=remount-ro', /^$/],
      ['/', 'ro', /read-only/],
      [volumes.mount, 'rw', /unmounted/],
    ] as const) {
      machine.file(
        '/proc/self/mountinfo',
        `9 1 8:1 ${source} ${volumes.mount} rw shared:1 - ext4 /dev/a ${options}\n`,
      )
      expect(await whyOff()).toMatch(why)
    }
    rmSync(join(machine.root, '/proc/self/mountinfo'))
    rmSync(join(machine.root, '/sys/class/block/first1'), { recursive: true })
    expect(await whyOff()).toContain('was disconnected')
    expect(await boot([spare], [{ ...volumes, optional: true }])).toMatch(/is missing .*serial first/)
    expect([mounts(), statSync(spare).blocks]).toEqual([['muster-no-disk'], 0])
    await new DataDisks(machine, installer).forget('volumes')
    await new DataDisks(machine, installer).mount({ data_disks: [volumes] })
    expect([await whyOff(), mounts().at(-1)]).toEqual(['', '/dev/spare1'])
  })

  it('is selected only once udev has identified the disks, but mounted without that afterwards', async () => {
    const disk = newDisk('first')
    let exitCode = 1
    machine.programs.set('udevadm settle', () => ({ exitCode }))
    expect(await boot([disk])).toMatch(/"volumes" .* is not selected yet, because udev/)
    expect(statSync(disk).blocks).toBe(0)
    exitCode = 0
    expect(await boot([disk])).toBe('')
    exitCode = 1
    expect([await boot([disk]), mounts().at(-1)]).toEqual(['', '/dev/first1'])
  })

  it('is finished after a power cut at any write', async () => {
    for (let writes = 0; ; writes++) {
      rmSync(join(machine.root, '/config/data-disks.json'), { force: true })
      const disk = newDisk('first')
      writesLeft = writes
      const why = await boot([disk])
      writesLeft = Infinity
      if (why === '') return expect(writes).toBeGreaterThan(8)
      expect([writes, await boot([disk])]).toEqual([writes, ''])
      expect(debugfs(disk, 'ls')).toContain('lost+found')
      expect(execFileSync('sfdisk', ['--verify', disk], { encoding: 'utf8' })).toContain('No errors detected')
    }
  })

  it('is not written if the choice is in doubt, or if anything would be lost', async () => {
    const [one, other, random, used] = [
      newDisk('one'),
      newDisk('other'),
      newDisk('random', randomBytes(8_192)),
      newDisk('used'),
    ]
    execFileSync('mke2fs', ['-q', used])
    const before = [one, other, random, used].map((path) => [path, readFileSync(path)] as const)
    expect(await boot([one], [{ ...volumes, disk: { min_size: '1TB' } }])).toContain(
      'matches no disk (min_size: 1TB)',
    )
    expect(await boot([], [{ ...volumes, optional: true }])).toBe('')
    expect(mounts()).toEqual(['muster-no-disk'])
    expect(await boot([one, other])).toContain('matches several disks')
    expect(await boot([one], [volumes, { name: 'more', mount: '/data' }])).toContain('and so does "more"')
    expect(await boot([random])).toContain('contains data of an unknown kind')
    expect(await boot([used])).toContain('contains ext2')
    expect(await boot([one], [{ ...volumes, mount: '/var' }])).toContain('cannot be mounted over')
    machine.file('/persist/var/lib/longhorn/replica', '')
    expect(await boot([one])).toContain('would hide the files in /persist/var/lib/longhorn')
    machine.file('/config/data-disks.json', '{')
    expect(await boot([one])).toContain('is damaged')
    for (const [path, bytes] of before) expect(readFileSync(path).equals(bytes)).toBe(true)
  })

  it('is not mounted if it exists twice, or is damaged', async () => {
    const [disk, copy] = [await diskWithVolume(), newDisk('copy')]
    copyFileSync(disk, copy)
    expect(await boot([disk, copy])).toContain('exists twice')
    machine.programs.set('e2fsck', () => ({ exitCode: 4, stderr: 'UNEXPECTED INCONSISTENCY' }))
    debugfs(disk, 'ssv state 3')
    machine.programs.set('dumpe2fs', () => ({ stdout: debugfs(disk, 'stats -h') }))
    expect(await boot([disk])).toContain('is being checked')
    machine.ran.length = 0
    await new DataDisks(machine, installer).mount({ data_disks: [volumes] })
    expect(await whyOff()).toContain('UNEXPECTED INCONSISTENCY')
    expect(mounts()).toEqual(['muster-no-disk'])
  })

  it('is opened with the code in its own header, also for a later operator key', async () => {
    const [system, disk, passphrase] = [newDisk('system'), newDisk('first'), newRecoveryKey()]
    execFileSync('sfdisk', ['--quiet', '--no-tell-kernel', system], {
      input: 'label: gpt\nstart=2048, name=muster-config',
    })
    const header = await real.openPlatform('').makeHeader({ key: randomBytes(64), passphrase, label: '' })
    await withDisk(real, system, 'claim', (target) => target.write(2 ** 20, header))
    machine.file(
      '/run/muster/boot.json',
      JSON.stringify({ mode: 'installed', imageId: '0'.repeat(64), disk: system, partition: 'muster-a' }),
    )
    machine.file('/run/muster/unlocked', 'tpm')
    machine.file('/config/keys/recovery', passphrase)
    const { recovery } = await openOwnDisk(machine.root, { machine: {} } as never)
    for (const { publicKey, privateKeyText } of [newOperatorKey(), newOperatorKey()]) {
      await recovery!.show('edge-1', await recovery!.seal([publicKey]))
      if (mounts().length === 0) expect(await boot([disk])).toBe('')
      const partition = newDisk('partition', readFileSync(disk).subarray(2 ** 20))
      const token = execFileSync('cryptsetup', ['token', 'export', '--token-id', '0', partition], {
        encoding: 'utf8',
      })
      const input =
        openRecoveryCode(/code:[^"]+/.exec(token)![0], parseOperatorKey(privateKeyText).seed) ?? ''
      execFileSync(
        'cryptsetup',
        ['luksDump', '--batch-mode', '--dump-volume-key', '--key-file', '-', partition],
        { input },
      )
    }
  })

  it('keeps its data for a new installation, unless that is encrypted', async () => {
    const disk = await diskWithVolume()
    rmSync(join(machine.root, '/config/data-disks.json'))
    machine.file('/run/muster/unlocked', 'tpm')
    expect(await boot([disk])).toContain('contains the data disk "volumes"')
    rmSync(join(machine.root, '/run/muster/unlocked'))
    expect(await boot([newDisk('spare'), disk])).toBe('')
    expect([mounts().at(-1), debugfs(disk, 'ls')]).toEqual(['/dev/first1', expect.stringContaining('pvc')])
  })

  it.each([
    ['soft', volumes.mount, true],
    ['data', volumes.mount, false],
    ['data', '/srv/archive', true],
    ['factory', '/srv/archive', false],
    ['reinstall', '/srv/archive', false],
  ] as const)('after a %s reset, at %s, has its data: %s', async (level, mount, isKept) => {
    const disk = await diskWithVolume()
    await boot([], [{ ...volumes, mount }])
    expect((await resetScope(machine.root, level, installer)).dataDisks).toEqual([])
    await boot([disk], [{ ...volumes, mount }])
    const { lines, dataDisks } = await resetScope(machine.root, level, installer)
    expect(lines[1]).toMatch(isKept ? /first\): not touched$/ : /first\): all data is deleted$/)
    await resetDataDisks(installer, machine.root, level, dataDisks)
    if (level === 'reinstall') rmSync(join(machine.root, '/config/data-disks.json'))
    expect(await boot([disk], [{ ...volumes, mount }])).toBe('')
    expect(debugfs(disk, 'ls').includes('pvc')).toBe(isKept)
  })
})

describe('the configuration of disks', () => {
  const read = (install: string) =>
    readConfig([{ path: 'site.yaml', text: `install: ${install}` }], 'machine', [installRule])

  it.each([
    ['{device: /dev/sda, disk: {kind: ssd}}', 'contradicts install.device'],
    ['{disk: {min_size: 2TB, max_size: 900GB}}', 'is above max_size'],
    ['{disk: {min_size: large}}', 'a size such as'],
    ['{disk: {path: /dev/sdb}}', 'can change at each boot'],
    ['{data_disks: [{name: a, mount: /a}, {name: a, mount: /b}]}', 'already the name'],
    ['{data_disks: [{name: a, mount: /a}, {name: b, mount: /a/b/}]}', 'overlaps'],
    ['{bind_mounts: [/a], data_disks: [{name: a, mount: /a}]}', 'overlaps'],
    ['{data_disks: [{name: a, mount: /var/lib/rancher}]}', 'use /var/lib/rancher/k3s/storage'],
    ['{data_disks: [{name: a, mount: data}]}', 'not an absolute path'],
  ])('refuses %s', (install, message) => {
    expect(read(install).diagnostics.filter(({ severity }) => severity === 'error')).toMatchObject([
      { message: expect.stringContaining(message) },
    ])
  })

  it("takes the manual's example, and reboots nodes for it", () => {
    const [, example] = readFileSync(new URL('../../../docs/guides/disks.md', import.meta.url), 'utf8').split(
      /```(?:yaml\ninstall:)?/,
    )
    expect(actionFor(read('{}').config!, read(example!).config!, 'machine')).toBe('reboot')
  })
})
