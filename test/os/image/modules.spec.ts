// Proves that a build notices kernel modules that cannot load, and that the initrd has what a person at the console needs.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { zstdCompressSync, zstdDecompressSync } from 'node:zlib'
import { afterAll, expect, it } from 'vitest'
import { defaultRecipe, dpkgOptions } from '../../../src/os/image/packages.ts'
import { dropBrokenModules, warnOfBrokenModules } from '../../../src/os/image/root/module-check.ts'
import type { Root } from '../../../src/os/image/root/root.ts'
import { makeInitrd } from '../../../src/os/image/stages/initrd.ts'
import { initrdModules } from '../../../src/os/image/stages/modules.ts'
import { file, rootOf, tinyModules, tinyRoot } from '../../support/tiny-root.ts'

const work = mkdtempSync(join(tmpdir(), 'muster-modules-'))
afterAll(() => rmSync(work, { recursive: true, force: true }))

const drivers = `${tinyModules}/kernel/drivers`
const rootWith = (modules: Readonly<Record<string, string>>): Root =>
  rootOf([
    ...tinyRoot,
    ...Object.entries(modules).map(([path, needs]) =>
      file(`${drivers}/${path}.ko.zst`, zstdCompressSync(`license=GPL\0depends=${needs}\0intree=Y\0`)),
    ),
  ])

it('a default root is refused if a network driver lacks a module, also through another one', async () => {
  const root = rootWith({ 'net/ethernet/b44': 'ssb', 'ssb/ssb': 'pcmcia', 'net/ethernet/ice': 'gnss' })
  await expect(dropBrokenModules(root, work, join(work, 'a'), () => undefined)).rejects.toThrow(
    'b44 lacks pcmcia; ice lacks gnss',
  )
})

it('a default root loses any other module that cannot load', async () => {
  const root = rootWith({ 'misc/a': 'snd', 'misc/b': 'c_d,dm-verity', 'misc/c-d': '' })
  await dropBrokenModules(root, work, join(work, 'b'), () => undefined)
  expect(root.list(`${drivers}/misc`)).toEqual(['b.ko.zst', 'c-d.ko.zst'])
})

it("a user's root only gets a warning, also for a damaged module", async () => {
  const lines: string[] = []
  const root = rootWith({ 'misc/a': 'snd', 'net/ethernet/ice': 'gnss' })
  await warnOfBrokenModules(root, work, (line) => lines.push(line))
  root.add(file(`${drivers}/b.ko.gz`, 'text'))
  await warnOfBrokenModules(root, work, (line) => lines.push(line))
  expect(lines).toEqual([
    expect.stringContaining('ice lacks gnss; a lacks snd'),
    expect.stringContaining('damaged'),
  ])
})

it.each(['gnss/gnss', 'pcmcia/pcmcia', 'gpu/drm/virtio/virtio-gpu'])('the default root keeps %s', (path) => {
  expect(dpkgOptions(defaultRecipe)).toContain(`path-include=/usr/lib/modules/*/kernel/drivers/${path}.ko*`)
})

it.each([
  'usb/host/xhci-pci-renesas',
  'usb/host/xhci-mtk-hcd',
  'usb/dwc3/dwc3-of-simple',
  'usb/misc/onboard_usb_dev',
  'phy/rockchip/phy-rockchip-inno-usb2',
  'hid/hid-cherry',
  'hid/hid-logitech-dj',
  'hid/usbhid/usbhid',
  'virtio/virtio_input',
  'gpu/drm/virtio/virtio-gpu',
  'devfreq/governor_simpleondemand',
])('the initrd has %s', (name) => {
  const path = `kernel/drivers/${name}.ko.xz`
  const others = 'kernel/drivers/hid/hid-prodikeys.ko.xz: kernel/sound/core/snd.ko.xz\n'
  expect(initrdModules(`${path}: kernel/lib.ko\n${others}`)).toEqual([path, 'kernel/lib.ko'])
})

it('the initrd has the firmware of USB controllers', async () => {
  const root = rootOf([...tinyRoot, file('usr/lib/firmware/nvidia/tegra210/xusb.bin')])
  const initrd = await makeInitrd(root, { release: '6.12.0', image: '', modules: tinyModules }, work)
  expect(zstdDecompressSync(initrd).includes('lib/firmware/nvidia/tegra210/xusb.bin')).toBe(true)
})

function call(script: string, name: string, stubs = ''): string {
  const text = readFileSync(new URL(`../../../src/os/image/initrd/${script}`, import.meta.url), 'utf8')
  const definition = new RegExp(`^${name}\\(\\) \\{\\n[^]*?^\\}$`, 'm')
    .exec(text)?.[0]
    .replaceAll('/sys/class', work)
  return execFileSync('sh', ['-c', `${stubs}\n${definition}\n${name}`], { encoding: 'utf8' })
}

it('without install media, the initrd names Ventoy and keeps waiting', () => {
  const stubs = 'n=0; within_time() { n=$((n + 1)); [ $n = 3 ]; }; warn() { echo "$*"; }'
  expect(call('init.sh', 'wait_for_medium', stubs).match(/Ventoy/g)).toHaveLength(2)
})

it.each(['ttyAMA0', 'ttyAMA0 tty0'])(
  'the screen asks for the recovery key, with the consoles %s',
  (active) => {
    for (const path of ['tty/console', 'graphics/fb0']) mkdirSync(join(work, path), { recursive: true })
    writeFileSync(join(work, 'tty/console/active'), `${active}\n`)
    expect(call('unlock.sh', 'consoles').trim().split(/\s/)).toEqual(['ttyAMA0', 'tty0'])
  },
)
