// Proves which copy of the boot loader is replaced in which boot, with a directory as the machine.
// test/vm/power/older-disk.ts cuts the power after every write on a real FAT.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { loaderFilesOf, upgradeLoader } from '../../../src/os/install/upgrade-loader.ts'
import { loaderPaths, systemPaths } from '../../../src/os/model/layout.ts'
import { loaderVersion } from '../../../src/os/model/loader-upgrade.ts'

const [fallback, listed] = loaderPaths('x86_64')
const [old, current] = ['252.39-1~deb12u2', '257.13-1~deb13u1']
let root = ''

function put(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), content)
}
const loader = (version: string): string => `MZ\0#### LoaderInfo: systemd-boot ${version} ####\0`
const versionAt = (path: string): string | undefined => loaderVersion(readFileSync(join(root, 'efi', path)))

/** The firmware starts this copy, and the image is good. Returns the versions of the listed copy and the fallback. */
async function boot(path: string, info = `systemd-boot ${versionAt(path)}`) {
  for (const [name, text] of [
    ['LoaderInfo', info],
    ['LoaderImageIdentifier', `\\${path.replaceAll('/', '\\')}`],
  ]) {
    const bytes = Buffer.concat([Buffer.alloc(4), Buffer.from(`${text}\0`, 'utf16le')])
    put(`sys/firmware/efi/efivars/${name}-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f`, bytes)
  }
  await upgradeLoader(root)
  return [listed, fallback].map(versionAt)
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-loader-'))
  put(systemPaths.boot, JSON.stringify({ mode: 'installed' }))
  put(systemPaths.loader, loader(current))
  for (const path of loaderPaths('x86_64')) put(`efi/${path}`, loader(old))
})
afterEach(() => rmSync(root, { recursive: true }))

it('replaces the copy that booted, and the other one after the new version has booted', async () => {
  expect(await boot(listed)).toEqual([current, old])
  expect(await upgradeLoader(root)).toEqual([])
  expect(await boot(listed)).toEqual([current, current])
  expect(readdirSync(join(root, 'efi/EFI/systemd'))).toEqual(['systemd-bootx64.efi'])
})

it('keeps the old fallback if the firmware could not start the new version', async () => {
  await boot(listed)
  expect(await boot(fallback)).toEqual([current, old])
})

it('keeps the only copy that works through later versions too', async () => {
  await boot(listed)
  put(systemPaths.loader, loader('258'))
  expect(await boot(fallback)).toEqual(['258', old])
  expect(await boot(listed)).toEqual(['258', '258'])
})

it('restores a damaged copy from the one that booted before it replaces that', async () => {
  put(`efi/${fallback}`, '')
  expect(await boot(listed)).toEqual([current, old])
})

it('begins with the fallback path on a firmware that uses it', async () => {
  expect(await boot(fallback)).toEqual([old, current])
  expect(await boot(fallback)).toEqual([current, current])
})

it('never downgrades after a rollback, and leaves the machine of another boot loader alone', async () => {
  expect(await boot(listed, 'GRUB 2.12')).toEqual([old, old])
  put(systemPaths.loader, loader('251'))
  expect(await boot(listed)).toEqual([old, old])
})

it('does not touch what an interrupted rename left', async () => {
  put('efi/EFI/systemd/new1.tmp', 'shares its clusters')
  expect(await boot(listed)).toEqual([current, old])
  expect(readFileSync(join(root, 'efi/EFI/systemd/new1.tmp'), 'utf8')).toBe('shares its clusters')
})

it('reports a full boot partition, and does not fail the boot', async () => {
  const files = {
    ...loaderFilesOf(root),
    booted: async () => ({ info: `systemd-boot ${old}`, path: listed }),
    replace: () => Promise.reject(new Error('no space left')),
  }
  expect(await upgradeLoader(root, files)).toEqual(['cannot upgrade the boot loader: no space left'])
})
