// Proves under U-Boot that a card image sets itself up, and falls back from images that panic, although the
// boot loader cannot count tries there. The card stays in .cache, so `-t` repeats a single step.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { freshEntryName } from '../../src/os/model/entry-name.ts'
import { partitionNames } from '../../src/os/model/layout.ts'
import { sectionContent } from '../../src/os/model/pe.ts'
import { isoOf, type VariantName, versionOf } from './support/images.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { EmulatedPi } from './support/raspberry-pi.ts'

const directory = join(import.meta.dirname, '../../.cache/image-test/pi')
const pi = new EmulatedPi(directory)
const cardBytes = 4 * 2 ** 30
const fileOf = (variant: VariantName, path: string): string => join(dirname(isoOf(variant)), path)
const entries = (): readonly string[] =>
  (pi.mtools('mdir', partitionNames.esp, '-b', '::/EFI/Linux').match(/muster_.*/g) ?? []).toSorted()

describe.skipIf(isSkipped)(`a card image${skipNote}`, () => {
  it("without the site's file, writes why to the card", async () => {
    await pi.flash(fileOf('arm-a', 'muster-rpi4.img'), cardBytes)
    expect(await pi.boot(/was not set up/)).toContain('was not set up')
    expect(pi.mtools('mtype', 'muster-setup', '::/error.txt')).toContain('it has no site.yaml')
  })

  it('with it, creates its partitions', async () => {
    const { token } = newNetwork({ name: 'pi' })
    const config = `#cloud-config\nhostname: pi-from-card\nmuster:\n  token: ${token}\n  admission: open\n  bootstrap: { expect: 1, delay: 10s }\n  k3s: { enabled: false }\n`
    // As Notepad saves it.
    writeFileSync(join(directory, 'site.yaml'), `\uFEFF${config.replaceAll('\n', '\r\n')}`)
    pi.mtools('mcopy', 'muster-setup', '-o', join(directory, 'site.yaml'), '::/')
    expect(await pi.boot(/was not set up/)).toContain('is set up')
    expect(pi.partitions.map(({ name }) => name)).toEqual(Object.values(partitionNames))
    const { start, size } = pi.partitions.at(-1)!
    expect(512 * (start + size)).toBe(cardBytes - 2 ** 20)
    expect(entries()).toEqual(['muster_1.0.0+3.efi'])
  })

  it('boots with that configuration, and is marked good', async () => {
    expect(await pi.boot(/this boot is good/)).toContain('pi-from-card')
    expect(entries()).toEqual(['muster_1.0.0.efi'])
  })

  it('falls back from an image that panics', async () => {
    stage('arm-panics', readFileSync(fileOf('arm-panics', 'image/installed.efi')))
    for (const tries of ['2-1', '1-2', '0-3']) {
      expect(await pi.boot(/muster-a of/)).toMatch(/muster-b of \S+ verified.*Kernel panic/s)
      expect(entries()).toContain(`muster_1.2.1+${tries}.efi`)
    }
    expect(await pi.boot(/handing over/)).toMatch(/muster-a of \S+ verified.*handing over/s)
  })

  it('falls back from a kernel that never reaches its initrd', async () => {
    const entry = readFileSync(fileOf('arm-panics', 'image/installed.efi'))
    sectionContent(entry, '.initrd')!.fill(0)
    stage('arm-panics', entry)
    for (let tries = 0; tries < 3; tries++) expect(await pi.boot(/initrd started/)).toContain('Kernel panic')
    expect(await pi.boot(/handing over/)).toMatch(/three boots did not reach.*muster-a of \S+ verified/s)
    expect(entries()).toContain('muster_1.2.1+0-3.efi')
  })

  it("on a Pi 3, the card's own U-Boot starts an image, and its try is counted", async () => {
    stage('arm-panics', readFileSync(fileOf('arm-panics', 'image/installed.efi')))
    expect(await pi.boot(/ verified/, 'pi3')).toMatch(/Failed to rename.*muster-b of \S+ verified/s)
    expect(entries()).toContain('muster_1.2.1+2-1.efi')
  })

  it('falls back from a good image whose kernel the card has damaged since', async () => {
    stage('arm-panics', Buffer.from('no kernel'))
    pi.mtools('mren', partitionNames.esp, '::/EFI/Linux/muster_1.2.1+3.efi', '::/EFI/Linux/muster_1.2.1.efi')
    const input = 'muster_boots=xxx\nmuster_entries=muster_1.0.0.efi muster_1.2.1.efi\n'
    execFileSync('dd', [`of=${pi.card}`, 'seek=1024', 'conv=sync,notrunc', 'status=none'], { input })
    expect(await pi.boot(/did not boot/)).toContain('muster_1.2.1.efi did not boot')
    expect(await pi.boot(/did not boot| verified/)).toMatch(/muster-a of \S+ verified/)
  })
})

/** Writes slot b and a boot entry, as an upgrade does. */
function stage(variant: VariantName, entry: Buffer): void {
  const place = [`of=${pi.card}`, 'bs=1M', `seek=${pi.offsetOf(partitionNames.slotB) / 2 ** 20}`]
  execFileSync('dd', [`if=${fileOf(variant, 'image/root.img')}`, ...place, 'conv=notrunc', 'status=none'])
  for (const name of entries().filter((each) => each.includes('+')))
    pi.mtools('mdel', partitionNames.esp, `::/EFI/Linux/${name}`)
  writeFileSync(join(directory, 'entry'), entry)
  pi.mtools(
    'mcopy',
    partitionNames.esp,
    join(directory, 'entry'),
    `::/EFI/Linux/${freshEntryName(versionOf(variant))}`,
  )
}
