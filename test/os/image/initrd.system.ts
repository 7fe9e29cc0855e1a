// Proves that an initrd is made from the kernel's own lists, that its bytes depend only on its content, and that its
// script is valid shell.
import { execFileSync } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync, zstdCompressSync, zstdDecompressSync } from 'node:zlib'
import { afterAll, beforeEach, describe, expect, it } from 'vitest'
import { distrustedEntryName } from '../../../src/os/model/entry-name.ts'
import { cpioArchive, type CpioEntry } from '../../../src/os/image/stages/cpio.ts'
import { diskDrivers, moduleClosure, moduleName } from '../../../src/os/image/stages/modules.ts'
import { makeInitrd } from '../../../src/os/image/stages/initrd.ts'
import type { NewEntry } from '../../../src/system/tar.ts'
import { file, rootOf, tinyModules, tinyRoot } from '../../support/tiny-root.ts'

describe('cpioArchive', () => {
  it('writes parents before what is in them, and every field where the kernel looks for it', () => {
    const entries: CpioEntry[] = [
      { path: 'dev/console', mode: 0o020600, content: Buffer.alloc(0), device: [5, 1] },
      { path: 'init', mode: 0o100755, content: Buffer.from('#!/bin/sh\n') },
      { path: 'dev', mode: 0o040755, content: Buffer.alloc(0) },
    ]
    const script: CpioEntry = { path: 'bin', mode: 0o100755, content: Buffer.from('later') }
    const found = readCpio(cpioArchive(entries, [script]))
    expect(found).toEqual([
      { path: 'dev', mode: 0o040755, device: [0, 0], time: 0, content: '' },
      { path: 'dev/console', mode: 0o020600, device: [5, 1], time: 0, content: '' },
      { path: 'init', mode: 0o100755, device: [0, 0], time: 0, content: '#!/bin/sh\n' },
      { path: 'bin', mode: 0o100755, device: [0, 0], time: 0, content: 'later' },
    ])
  })
})

describe('makeInitrd', () => {
  const work = mkdtempSync(join(tmpdir(), 'muster-initrd-'))
  afterAll(() => rmSync(work, { recursive: true, force: true }))
  const kernel = { release: '6.12.0', image: '', modules: tinyModules }
  const make = (more: readonly NewEntry[]): Promise<Buffer> =>
    makeInitrd(rootOf([...tinyRoot, ...more]), kernel, mkdtempSync(join(work, 'run-')))
  const contents = (archive: Buffer): Readonly<Record<string, string>> =>
    Object.fromEntries(
      readCpio(archive)
        .filter(({ content }) => content !== '')
        .map(({ path, content }) => [path, content]),
    )

  it("has the root's modules without their compression, and lists of these alone, in any order of the root", async () => {
    const dependencies =
      'kernel/ext4.ko.xz: kernel/jbd2.ko.zst\nkernel/jbd2.ko.zst:\nkernel/loop.ko.gz:\nkernel/snd.ko:\n'
    const files = [
      file(`${tinyModules}/kernel/ext4.ko.xz`, execFileSync('xz', { input: 'ext4' })),
      file(`${tinyModules}/kernel/jbd2.ko.zst`, zstdCompressSync('jbd2')),
      file(`${tinyModules}/kernel/loop.ko.gz`, gzipSync('loop')),
      file(`${tinyModules}/kernel/snd.ko`, 'snd'),
      file(`${tinyModules}/modules.dep`, dependencies),
      file(`${tinyModules}/modules.alias`, 'alias fs-ext4 ext4\nalias sound snd\n'),
    ]
    const initrd = await make(files)
    const modules = Object.entries(contents(zstdDecompressSync(initrd))).filter(([path]) =>
      path.startsWith('lib/modules/'),
    )
    expect(
      Object.fromEntries(modules.map(([path, text]) => [path.replace('lib/modules/6.12.0/', ''), text])),
    ).toEqual({
      'kernel/ext4.ko': 'ext4',
      'kernel/jbd2.ko': 'jbd2',
      'kernel/loop.ko': 'loop',
      'modules.alias': 'alias fs-ext4 ext4\n',
      'modules.dep': 'kernel/ext4.ko: kernel/jbd2.ko\nkernel/jbd2.ko:\nkernel/loop.ko:\n',
    })
    expect((await make(files.toReversed())).equals(initrd)).toBe(true)
  })

  it('names a damaged module', async () => {
    const files = [
      file(`${tinyModules}/loop.ko.gz`, 'text'),
      file(`${tinyModules}/modules.dep`, 'loop.ko.gz:\n'),
    ]
    await expect(make(files)).rejects.toThrow('the kernel module loop.ko.gz is damaged')
  })

  it('begins with the microcode, uncompressed', async () => {
    const names = [
      'intel-ucode/06-97-02',
      'intel-ucode/06-4f-01.initramfs',
      'amd-ucode/microcode_amd_fam19h.bin',
      'amd-ucode/README',
    ]
    expect(
      contents(await make(names.map((name, index) => file(`usr/lib/firmware/${name}`, String(index))))),
    ).toEqual({
      'kernel/x86/microcode/AuthenticAMD.bin': '2',
      'kernel/x86/microcode/GenuineIntel.bin': '10',
    })
  })
})

describe('the recovery', () => {
  const initrd = readFileSync(new URL('../../../src/os/image/initrd/init.sh', import.meta.url), 'utf8')
  const steps = /^case \$mode in\n(?: {2}.*\n)*? {2}installed\)\n[^]*?^esac$/m.exec(initrd)?.[0] ?? ''

  it.each([
    ['as it is', '*', ['rw,nosuid,nodev']],
    ['where it is damaged, to be read', 'ro*', ['rw,nosuid,nodev', 'ro,noload,nosuid,nodev']],
  ])('mounts the configuration %s', (_, mountable, calls) => {
    const top = mkdtempSync(join(tmpdir(), 'muster-recovery-'))
    try {
      for (const name of ['config', 'etc']) mkdirSync(join(top, name))
      writeFileSync(join(top, 'config/machine-id'), `${'f'.repeat(32)}\n`)
      const stubs = `mount_ext4() { echo "$*"; case $3 in ${mountable}) ;; *) return 1 ;; esac; }\nwarn() { echo "$*"; }`
      const said = execFileSync('sh', ['-c', `${stubs}\nmode=recovery top=${top}\n${steps}`], {
        encoding: 'utf8',
      })
      expect(said).toBe(calls.map((options) => `muster-config /config ${options}\n`).join(''))
      expect(readFileSync(join(top, 'etc/machine-id'), 'utf8')).toBe(`${'f'.repeat(32)}\n`)
    } finally {
      rmSync(top, { recursive: true, force: true })
    }
  })
})

describe('the medium', () => {
  it('is the one with the image that was started, beside another one of muster', () => {
    const initrd = readFileSync(new URL('../../../src/os/image/initrd/init.sh', import.meta.url), 'utf8')
    const find = /^find_medium\(\) \{\n[^]*?^\}$/m.exec(initrd)?.[0] ?? ''
    const top = mkdtempSync(join(tmpdir(), 'muster-medium-'))
    try {
      for (const name of ['sr0', 'sda']) {
        mkdirSync(join(top, name, 'muster'), { recursive: true })
        writeFileSync(join(top, name, 'muster/image-id'), `image of ${name}\n`)
      }
      const stubs = `disks() { echo sr0 sda; }
dd() { printf '\\001CD001'; }
mount() { ln -s "$top/\${5#/dev/}/muster" "$state/medium/muster"; }
umount() { rm "$state/medium/muster"; }`
      const search = (root: string): string => {
        const script = `top=${top} state=${top}/run root='${root}'\n${stubs}\n${find}\nfind_medium && echo "$medium"; umount 2>&1`
        return execFileSync('sh', ['-c', script], { encoding: 'utf8' }).split('\n')[0] ?? ''
      }
      expect([search('image of sr0'), search('image of sda')]).toEqual(['sr0', 'sda'])
    } finally {
      rmSync(top, { recursive: true, force: true })
    }
  })
})

describe('the drivers', () => {
  it('are loaded once for each device, and for memory cards, which have no file that names theirs', () => {
    const initrd = readFileSync(new URL('../../../src/os/image/initrd/init.sh', import.meta.url), 'utf8')
    const load = /^load_drivers\(\) \{\n[^]*?^\}$/m.exec(initrd)?.[0] ?? ''
    const top = mkdtempSync(join(tmpdir(), 'muster-drivers-'))
    const run = (): string[] => {
      const script = `modprobe() { echo "$*"; }\nknown=\n${load.replaceAll('/sys/', `${top}/`)}\nload_drivers\nload_drivers`
      return execFileSync('sh', ['-c', script], { encoding: 'utf8' }).trim().split('\n')
    }
    try {
      for (const device of ['one', 'two', 'cpu']) {
        mkdirSync(join(top, 'devices', device), { recursive: true })
        writeFileSync(
          join(top, 'devices', device, 'modalias'),
          device === 'cpu' ? 'cpu:type\n' : 'pci:v1d2\n',
        )
      }
      expect(run()).toEqual(['-b -a pci:v1d2'])
      mkdirSync(join(top, 'bus/mmc/devices/mmc0:0001'), { recursive: true })
      expect(run()[0]).toBe('-b -a mmc:block pci:v1d2')
    } finally {
      rmSync(top, { recursive: true, force: true })
    }
  })
})

describe('distrust', () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-esp-'))
  afterAll(() => rmSync(directory, { recursive: true, force: true }))
  const names = ['muster_1.efi', 'muster_2.efi', 'muster_3+2-1.efi', 'muster-recovery.efi']
  const entries = join(directory, 'EFI/Linux')
  const idOf = (name: string): string => (/[0-9]/.exec(name)?.[0] ?? '2').repeat(64)
  const script = readFileSync(new URL('../../../src/os/image/initrd/distrust.sh', import.meta.url), 'utf8')
    .replaceAll('/proc/cmdline', join(directory, 'cmdline'))
    .replaceAll('/dev/kmsg', join(directory, 'kmsg'))
  /** What a running image does to the names, and what it says. */
  const run = (image: string, environment: Readonly<Record<string, string>> = {}): string => {
    writeFileSync(join(directory, 'cmdline'), `muster.mode=installed muster.root=${idOf(image)} quiet\n`)
    writeFileSync(join(directory, 'kmsg'), '')
    execFileSync('sh', ['-c', script, 'distrust.sh', directory], { env: { ...process.env, ...environment } })
    return readFileSync(join(directory, 'kmsg'), 'utf8')
  }
  beforeEach(() => {
    rmSync(entries, { recursive: true, force: true })
    mkdirSync(entries, { recursive: true })
    for (const name of names) {
      const mode = name.includes('recovery') ? 'recovery' : 'installed'
      const line = `muster.mode=${mode} muster.root=${idOf(name)} muster.blocks=1`
      writeFileSync(join(entries, name), Buffer.concat([Buffer.alloc(4_096, 0xff), Buffer.from(line)]))
    }
  })

  it('counts the entry of the image that does not start, and no other one', () => {
    expect(run('2')).toContain('muster_2.efi was marked good but failed: it gets one more try')
    expect(readdirSync(entries).toSorted()).toEqual(names.with(1, distrustedEntryName('muster_2')).toSorted())
    // Those that are counted, and those of other images, stay as they are.
    for (const image of ['2', '3', '4']) expect(run(image)).toBe('')
  })

  it('needs no program of the image, whichever its shell would prefer', () => {
    mkdirSync(join(directory, 'rescue'))
    const [, applets = ''] = /for applet in (.*); do ln/.exec(
      readFileSync('src/os/image/initrd/init.sh', 'utf8'),
    )!
    for (const applet of applets.split(' ')) symlinkSync('/bin/busybox', join(directory, 'rescue', applet))
    writeFileSync(join(directory, 'distrust.sh'), script)
    run('4')
    writeFileSync(join(directory, 'cmdline'), `muster.root=${idOf('2')}\n`)
    execFileSync('/bin/dash', [join(directory, 'distrust.sh'), directory], { env: { PATH: '/unreadable' } })
    expect(readdirSync(entries)).toContain(distrustedEntryName('muster_2'))
  })

  it('counts it where the health check could not be carried out, and not where it was', () => {
    expect(run('2', { SERVICE_RESULT: 'success' })).toBe('')
    expect(readdirSync(entries).toSorted()).toEqual(names.toSorted())
    expect(run('2', { SERVICE_RESULT: 'signal' })).toContain('one more try')
  })
})

describe('moduleClosure', () => {
  const modulesDep = `kernel/fs/ext4/ext4.ko: kernel/fs/jbd2/jbd2.ko kernel/lib/crc16.ko
kernel/fs/jbd2/jbd2.ko:
kernel/lib/crc16.ko:
kernel/drivers/usb/storage/usb-storage.ko: kernel/drivers/usb/core/usbcore.ko
kernel/drivers/usb/core/usbcore.ko:
kernel/drivers/net/other.ko:
`

  it('takes along what a module needs, and nothing else', () => {
    expect(moduleClosure(modulesDep, ['ext4', 'usb_storage'])).toEqual([
      'kernel/drivers/usb/core/usbcore.ko',
      'kernel/drivers/usb/storage/usb-storage.ko',
      'kernel/fs/ext4/ext4.ko',
      'kernel/fs/jbd2/jbd2.ko',
      'kernel/lib/crc16.ko',
    ])
  })

  it('finds the drivers of disks in their folders, but for what other machines see as well', () => {
    const more = `kernel/drivers/scsi/mpi3mr/mpi3mr.ko: kernel/drivers/scsi/scsi_mod.ko
kernel/drivers/scsi/lpfc/lpfc.ko: kernel/drivers/scsi/scsi_transport_fc.ko kernel/drivers/scsi/scsi_mod.ko
kernel/drivers/scsi/scsi_transport_fc.ko: kernel/drivers/scsi/scsi_mod.ko
kernel/drivers/scsi/aic94xx/aic94xx.ko:
`
    expect(diskDrivers(modulesDep + more)).toEqual(['usb_storage', 'mpi3mr'])
  })

  it('passes over what is part of the kernel', () => {
    expect(moduleClosure(modulesDep, ['loop', 'other'])).toEqual(['kernel/drivers/net/other.ko'])
  })

  it('knows a name in each of its spellings', () => {
    expect(['dm-verity', 'kernel/drivers/md/dm-verity.ko.xz', 'dm_verity.ko'].map(moduleName)).toEqual(
      Array.from({ length: 3 }, () => 'dm_verity'),
    )
  })
})

describe('the programs', () => {
  it.each(['init.sh', 'distrust.sh', 'erase.sh', 'unlock.sh'])(
    '%s is read by a shell without an error',
    (name) => {
      const script = new URL(`../../../src/os/image/initrd/${name}`, import.meta.url).pathname
      expect(() => execFileSync('sh', ['-n', script])).not.toThrow()
    },
  )
})

/** A reader of its own, written from the kernel's description of the format (`buffer-format.rst`). */
function readCpio(
  archive: Buffer,
): { path: string; mode: number; device: [number, number]; time: number; content: string }[] {
  const found = []
  for (let at = 0; ;) {
    expect(archive.toString('latin1', at, at + 6)).toBe('070701')
    const field = (index: number): number =>
      Number.parseInt(archive.toString('latin1', at + 6 + index * 8, at + 14 + index * 8), 16)
    const nameEnd = at + 110 + field(11)
    const path = archive.toString('utf8', at + 110, nameEnd - 1)
    if (path === 'TRAILER!!!') return found
    const begin = Math.ceil(nameEnd / 4) * 4
    const content = archive.toString('utf8', begin, begin + field(6))
    found.push({
      path,
      mode: field(1),
      device: [field(9), field(10)] as [number, number],
      time: field(5),
      content,
    })
    at = Math.ceil((begin + field(6)) / 4) * 4
  }
}
