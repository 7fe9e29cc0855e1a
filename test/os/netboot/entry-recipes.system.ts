// Proves that `installed.efi` and the root are enough to rebuild the other boot entries, with their signatures.
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { efiFiles } from '../../../src/os/image/root/boot-parts.ts'
import { Root } from '../../../src/os/image/root/root.ts'
import { makeEntries } from '../../../src/os/image/stages/entries.ts'
import { networkInitrd } from '../../../src/os/image/stages/network-initrd.ts'
import { signedUki } from '../../../src/os/image/stages/sign.ts'
import { rebuildEntry } from '../../../src/os/netboot/entry-recipes.ts'
import { isSkipped, newKeys, note } from '../secure/support/signed-image.ts'

it.skipIf(isSkipped)(`rebuilds signed entries byte for byte, and none from another root${note}`, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-recipes-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  await newKeys(join(directory, 'old'))
  // An entry whose keys replace others has the most sections.
  const keys = await newKeys(join(directory, 'new'), join(directory, 'old'))
  const driver = 'kernel/drivers/net/ethernet/intel/igb/igb.ko.xz'
  const root = new Root()
  const files = {
    'modules/6.12/modules.dep': Buffer.from(`${driver}:\n`),
    [`modules/6.12/${driver}`]: randomBytes(300_001),
    'firmware/bnx2/a.fw': randomBytes(300_002),
  }
  for (const [path, content] of Object.entries(files))
    root.add({ path: `usr/lib/${path}`, kind: 'file', mode: 0o644, content })
  const boot = {
    stub: readFileSync(`/${efiFiles('x86_64').stub}`),
    kernel: randomBytes(300_003),
    initrd: randomBytes(300_005),
  }
  const entries = makeEntries(boot, networkInitrd(root, '6.12'), (mode, own) =>
    signedUki(mode, { ...boot, osRelease: mode, commandLine: mode, ...own }, keys, true),
  )
  const installed = entries.get('installed.efi')!
  for (const name of ['recovery.efi', 'netboot.efi'])
    expect(rebuildEntry(name, installed, (path) => root.read(path)!)?.equals(entries.get(name)!)).toBe(true)
  expect(Object.values(files).every((content) => entries.get('netboot.efi')!.includes(content))).toBe(true)
  expect(installed.length - entries.get('recovery.efi')!.length).toBeLessThan(250_000)
  expect(rebuildEntry('netboot.efi', installed, () => randomBytes(9))).toBeUndefined()
})
