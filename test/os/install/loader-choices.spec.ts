// Proves that a choice in the boot loader counts for one start: the next boot takes it back, so that upgrades, fallbacks
// and the recovery start as muster has put them.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { clearLoaderOverrides } from '../../../src/os/install/loader-choices.ts'
import { beginBoot } from '../../../src/os/install/running.ts'
import { encodeRecords, noRecords, withBlessing } from '../../../src/os/model/records.ts'
import { fakeImage } from './support/fake-image.ts'

const image = fakeImage({ version: '1' })
const installer = {
  ...createInstaller(),
  firmware: {
    registerLoader: async () => true,
    startNext: async () => true,
    readCounter: async () => 0,
    writeCounter: async () => undefined,
    wasInstalled: async () => true,
    noteInstalled: async () => undefined,
  },
}
let root = ''

const write = (path: string, content: string | Uint8Array): void => {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), content)
}
const variable = (name: string): string =>
  `sys/firmware/efi/efivars/${name}-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f`
const choose = (name: string, value: string): void =>
  write(variable(name), Buffer.concat([Buffer.from([7, 0, 0, 0]), Buffer.from(`${value}\0`, 'utf16le')]))
const isSet = (name: string): boolean => existsSync(join(root, variable(name)))
const runs = (mode: string): void =>
  write(
    'run/muster/boot.json',
    JSON.stringify({
      mode,
      imageId: image.manifest.imageId,
      disk: '/dev/x',
      partition: mode === 'installed' ? 'muster-a' : 'muster-recovery',
    }),
  )

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-loader-'))
  write('efi/EFI/Linux/muster_1.efi', image.files['installed.efi'])
  write('efi/EFI/Linux/muster-recovery.efi', image.files['recovery.efi'])
  write('efi/loader/loader.conf', 'timeout 0\neditor no\n')
  write('config/images.json', encodeRecords(withBlessing(noRecords, image.manifest.imageId, 0)))
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

it.each(['installed', 'recovery'])('a boot of the %s system takes back what was chosen', async (mode) => {
  runs(mode)
  // In the recovery, it also says that nothing else has failed.
  const usual = mode === 'installed' ? [] : [expect.stringContaining('although muster_1.efi has not failed')]
  expect(await beginBoot(root, installer)).toEqual({ restart: false, notes: usual })
  choose('LoaderEntryDefault', mode === 'installed' ? 'muster_1.efi' : 'muster-recovery.efi')
  choose('LoaderConfigTimeout', 'menu-force')
  write('efi/loader/loader.conf', 'default muster_1*\n')
  const { notes } = await beginBoot(root, installer)
  expect(notes).toHaveLength(3 + usual.length)
  expect(notes.join('\n')).toMatch(/always boots muster\S+ \(LoaderEntryDefault\): override cleared/)
  expect([isSet('LoaderEntryDefault'), isSet('LoaderConfigTimeout')]).toEqual([false, false])
  expect(readFileSync(join(root, 'efi/loader/loader.conf'), 'utf8')).toBe('timeout 0\neditor no\n')
  expect(await beginBoot(root, installer)).toEqual({ restart: false, notes: usual })
})

it('a live system leaves the settings of others alone', async () => {
  runs('live')
  choose('LoaderConfigTimeout', '5')
  expect(await beginBoot(root, installer)).toEqual({ restart: false, notes: [] })
  expect(isSet('LoaderConfigTimeout')).toBe(true)
})

it('a boot says that the menu was open', async () => {
  runs('installed')
  choose('LoaderTimeMenuUSec', '1000000')
  choose('LoaderTimeExecUSec', '301000000')
  const { notes } = await beginBoot(root, installer)
  expect(notes.join()).toContain('waited in its menu for 300 s')
})

it('a boot does not wonder about a menu that was asked for', async () => {
  runs('installed')
  choose('LoaderTimeMenuUSec', '1000000')
  choose('LoaderTimeExecUSec', '6000000')
  choose('LoaderConfigTimeout', '5')
  expect((await beginBoot(root, installer)).notes).toEqual([expect.stringContaining('for 5 s at every boot')])
})

it('a command also takes back what would have counted once', async () => {
  runs('installed')
  choose('LoaderEntryOneShot', 'muster-recovery.efi')
  expect(await clearLoaderOverrides(installer, root, { once: false })).toEqual([])
  expect(await clearLoaderOverrides(installer, root, { once: true })).toHaveLength(1)
  expect(isSet('LoaderEntryOneShot')).toBe(false)
})
