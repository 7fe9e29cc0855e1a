// Proves that the `install` block of a configuration is read as in Kairos, and that unsupported options are named.
import { describe, expect, it } from 'vitest'
import { readConfig } from '../../../src/config/index.ts'
import { installRule, readInstallOptions } from '../../../src/os/install/install-options.ts'

describe('the configuration of an installation', () => {
  it('is read as Kairos documents it', () => {
    const { options, faults } = readInstallOptions({
      auto: true,
      device: '/dev/vda',
      poweroff: true,
      firmware: 'efi',
      'part-table': 'gpt',
      nousers: true,
      partitions: {
        oem: { size: 128 },
        state: { size: 4_096 },
        recovery: { size: 2_048 },
        efi: { size: 1_024 },
        persistent: { size: 0 },
      },
      'extra-partitions': [{ name: 'data', size: 100, fs: 'ext4', label: 'DATA' }],
    })
    expect(faults).toEqual([])
    expect(options).toMatchObject({
      auto: true,
      device: '/dev/vda',
      afterwards: 'poweroff',
      wipe: 'none',
      reinstall: 'never',
      partitions: {
        configBytes: 128 * 2 ** 20,
        slotBytes: 2 ** 32,
        recoveryBytes: 2 ** 31,
        espBytes: 2 ** 30,
      },
    })
    expect(options.partitions.extra).toEqual([
      { name: 'data', bytes: 100 * 2 ** 20, fileSystem: 'ext4', label: 'DATA' },
    ])
    // Nothing is installed unasked.
    expect(readInstallOptions(undefined).options).toMatchObject({
      auto: false,
      device: 'auto',
      afterwards: 'reboot',
    })
    expect(readInstallOptions({ force: true, wipe: 'foreign', reboot: false }).options).toMatchObject({
      reinstall: 'wipe',
      wipe: 'foreign',
      afterwards: 'nothing',
    })
  })

  it.each([
    [{ 'no-format': true }, 'no-format'],
    [{ firmware: 'bios' }, 'firmware'],
    [{ 'part-table': 'msdos' }, 'part-table'],
    [{ device: 'script:///x' }, 'device'],
    [{ reboot: true, poweroff: true }, 'reboot'],
    [{ source: 'http:x' }, 'source'],
    [{ image: 'http:x' }, 'image'],
    [{ system: { uri: 'http:x' } }, 'system'],
    [{ encrypted_partitions: ['x'] }, 'encrypted_partitions'],
    [{ grub_options: { extra_cmdline: 'init=/bin/sh' } }, 'grub_options.extra_cmdline'],
    [{ image: 'out/muster.iso' }, 'image'],
    [{ partitions: { bios: { size: 1 } } }, 'partitions.bios'],
    [{ partitions: { oem: { size: 1, fs: 'ext2' } } }, 'partitions.oem.fs'],
    [{ 'recovery-system': { source: 'dir:x' } }, 'recovery-system.source'],
    [{ 'extra-partitions': [{ name: 'x', size: 1, fs: 'btrfs' }] }, 'extra-partitions.0.fs'],
    [{ 'extra-partitions': [{ name: 'muster-a', size: 1 }] }, 'extra-partitions.0.name'],
    [{ 'extra-partitions': [{ name: 'x' }] }, 'extra-partitions.0.size'],
    [{ 'extra-partitions': 'x' }, 'extra-partitions'],
  ])('names what it cannot do: %j', (block, key) => {
    expect(readInstallOptions(block).faults.map(({ path }) => path)).toEqual([`install.${key}`])
  })

  it.each(['registry.example.com/os', 'localhost:5000/os', 'shop/os:1'])(
    'finds %s in a registry',
    (image) => {
      expect(readInstallOptions({ image })).toMatchObject({ faults: [], options: { source: `oci:${image}` } })
    },
  )

  const extra = (...partitions: readonly object[]): readonly string[] =>
    readInstallOptions({
      'extra-partitions': partitions.map((each) => ({ size: 1, ...each })),
    }).faults.map(({ path, message }) => `${path} ${message}`)

  it.each([
    [{ name: 'x', fs: 'vfat', label: 'TWELVE-CHARS' }, 'label', '11 characters'],
    // Without a label the name is one.
    [{ name: 'twelve-chars', fs: 'vfat' }, 'label', '11 characters'],
    [{ name: 'x', fs: 'vfat', label: 'A.B' }, 'label', '11 characters'],
    [{ name: 'x', fs: 'vfat', label: ' A' }, 'label', '11 characters'],
    [{ name: 'x', fs: 'vfat', label: 'Ä' }, 'label', '11 characters'],
    [{ name: 'x', fs: 'ext4', label: 'seventeen-letters' }, 'label', '16 bytes'],
    [{ name: 'seventeen-letters', fs: 'ext4' }, 'label', '16 bytes'],
    [{ name: 'x', fs: 'ext4', label: 'ää-ää-ää-ää' }, 'label', '16 bytes'],
    [{ name: 'muster-persistent', fs: 'ext4', label: 'x' }, 'name', 'muster-'],
    [{ name: 'x', size: 3 * 2 ** 20, fs: 'vfat' }, 'size', '2 TiB'],
  ])('names what a tool would refuse when the disk is erased: %j', (partition, key, why) => {
    const faults = extra(partition)
    expect(faults).toHaveLength(1)
    expect(faults[0]).toContain(`install.extra-partitions.0.${key} `)
    expect(faults[0]).toContain(why)
  })

  it.each([
    [{ fs: 'ext4' }, 'ext4', 0],
    [{ fs: 'ext2' }, 'ext2', 0],
    // As on Kairos.
    [{ label: 'DATA' }, 'ext2', 0],
    [{ fs: 'none' }, undefined, 0],
    [{ fs: 'none', label: 'DATA' }, undefined, 0],
    [{}, undefined, 1],
  ])('gives a partition a file system, or says that it gets none: %j', (partition, expected, warnings) => {
    const install = { 'extra-partitions': [{ name: 'x', size: 1, ...partition }] }
    const { options, faults } = readInstallOptions(install)
    expect(faults).toEqual([])
    expect(options.partitions.extra[0]?.fileSystem).toBe(expected)
    const { diagnostics } = readConfig([{ path: 'a.yaml', text: JSON.stringify({ install }) }], 'machine', [
      installRule,
    ])
    expect(diagnostics.filter(({ message }) => message.includes('no file system'))).toHaveLength(warnings)
  })

  it('names each partition that has the name of one before it', () => {
    const faults = extra({ name: 'data', fs: 'ext4' }, { name: 'other' }, { name: 'data', fs: 'vfat' })
    expect(faults).toEqual([
      'install.extra-partitions.2.name is already used by extra-partitions.0: names must be unique',
    ])
  })

  it('takes the longest labels, and any name where there is no file system', () => {
    const vfat = { name: 'a', fs: 'vfat', label: "ELEVEN-'X Y" }
    const ext4 = { name: 'b', fs: 'ext4', label: 'sixteen-letters.' }
    expect(extra(vfat, ext4, { name: 'a name that is longer than labels' })).toEqual([])
  })
})
