import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import { MusterError } from '../../../errors/index.ts'
import { card } from '../../model/card.ts'
import { debianSources, signedByDebian } from '../apt-sources.ts'
import { suites } from '../packages.ts'
import { removeTree } from '../remove-tree.ts'
import { kernelsOf } from '../root/boot-parts.ts'
import type { Root } from '../root/root.ts'
import { runProgram } from '../run.ts'
import { provideTools } from '../tools.ts'
import { embeddedText } from '../../../system/embedded-text.ts'

// A Raspberry Pi has no UEFI. Its firmware loads U-Boot from the first partition, and U-Boot provides it.

/** Files of Debian's packages, by their names on the card. */
const packaged = {
  'start4.elf': 'usr/lib/raspi-firmware/start4.elf',
  'fixup4.dat': 'usr/lib/raspi-firmware/fixup4.dat',
  'u-boot.bin': 'usr/lib/u-boot/rpi_arm64/u-boot.bin',
  'copyright-firmware.txt': 'usr/share/doc/raspi-firmware/copyright',
  'copyright-u-boot.txt': 'usr/share/doc/u-boot-rpi/copyright',
}

const firmwareConfig = 'arm_64bit=1\nenable_uart=1\nupstream_kernel=1\nkernel=u-boot.bin\n'

interface Download {
  readonly cache: string
  readonly fresh: boolean
  readonly mirrors?: readonly string[]
  readonly say: (line: string) => void
}

/** What a Raspberry Pi 4 needs on its ESP, by name. Throws ERR_IMAGE_CONTENT, and as `provideBase` does. */
export async function raspberryPiFiles(root: Root, download: Download): Promise<ReadonlyMap<string, Buffer>> {
  const trees = deviceTrees(root, 'bcm2711-')
  if (!trees.has('bcm2711-rpi-4-b.dtb'))
    throw new MusterError('ERR_IMAGE_CONTENT', {
      detail: 'its kernel has no device tree for the Raspberry Pi 4',
    })
  const directory = await providePackages(download)
  return new Map([
    ...Object.entries(packaged).map(([name, path]): [string, Buffer] => [
      name,
      readFileSync(join(directory, path)),
    ]),
    ...trees,
    ['config.txt', Buffer.from(firmwareConfig)],
    [card.bootScript, scriptImage(Buffer.from(embeddedText(new URL('boot.cmd', import.meta.url))))],
  ])
}

/** The kernel's device trees for Broadcom's boards whose names start like this. */
export function deviceTrees(root: Root, prefix: string): ReadonlyMap<string, Buffer> {
  const directories = kernelsOf(root).flatMap(({ release, modules }) => [
    `usr/lib/linux-image-${release}/broadcom`,
    `${modules}/dtb/broadcom`,
  ])
  const found = new Map<string, Buffer>()
  for (const directory of directories) {
    for (const name of root
      .list(directory)
      .filter((each) => each.startsWith(prefix))
      .toSorted()) {
      const content = root.read(`${directory}/${name}`)
      if (content !== undefined) found.set(name, content)
    }
  }
  return found
}

/** They are only unpacked, and stay out of the root, so that the image is the same for every arm64 machine. */
async function providePackages({ cache, fresh, mirrors, say }: Download): Promise<string> {
  const suite = suites['13']
  const directory = resolve(cache, `raspberry-pi-${suite}`)
  if (existsSync(directory) && !fresh) return directory
  const sources = debianSources(suite, mirrors).map(signedByDebian)
  await provideTools(say, 'base')
  say("downloading U-Boot and the Raspberry Pi's firmware (cached for later builds)")
  const work = `${directory}.part`
  removeTree(work)
  mkdirSync(work, { recursive: true })
  const mode = process.getuid?.() === 0 ? 'root' : 'chrootless'
  const options = [`--mode=${mode}`, '--variant=extract', '--architectures=arm64', '--skip=check/qemu']
  await runProgram(['mmdebstrap', ...options, '--include=raspi-firmware,u-boot-rpi', suite, work, ...sources])
  removeTree(directory)
  renameSync(work, directory)
  return directory
}

/** A script in U-Boot's legacy image format, as `mkimage -T script` writes it. */
function scriptImage(script: Buffer): Buffer {
  // The sizes of its parts, ended by a zero.
  const data = Buffer.concat([Buffer.alloc(8), script])
  data.writeUInt32BE(script.length)
  const header = Buffer.alloc(64)
  header.writeUInt32BE(0x2705_1956, 0)
  header.writeUInt32BE(data.length, 12)
  header.writeUInt32BE(crc32(data), 24)
  // Linux, arm64, a script, not compressed.
  header.set([5, 22, 6, 0], 28)
  header.writeUInt32BE(crc32(header), 4)
  return Buffer.concat([header, data])
}
