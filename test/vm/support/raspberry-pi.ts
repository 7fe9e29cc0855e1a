import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, copyFileSync, mkdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { provideFirmware } from '../../../src/lab/vm/tools.ts'
import { imageCache } from '../../../src/os/image/build.ts'
import { deviceTrees } from '../../../src/os/image/card/raspberry-pi.ts'
import { defaultRecipe } from '../../../src/os/image/packages.ts'
import { openRoot } from '../../../src/os/image/root/open-root.ts'
import { provideBase } from '../../../src/os/image/stages/base.ts'
import { timeFactor } from '../../support/site.ts'

interface Partition {
  readonly name: string
  readonly start: number
  readonly size: number
}

/**
 * A card in QEMU's Raspberry Pi 3, which runs the same U-Boot and kernel as a Pi 4. QEMU takes the place of the Pi's own
 * firmware: it loads U-Boot and a device tree.
 */
export class EmulatedPi {
  readonly card: string
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
    this.card = join(directory, 'card')
  }

  /** Writes an image to a new card. */
  async flash(image: string, cardBytes: number): Promise<void> {
    await provideFirmware('aarch64', false)
    rmSync(this.#directory, { recursive: true, force: true })
    mkdirSync(this.#directory, { recursive: true })
    copyFileSync(image, this.card)
    truncateSync(this.card, cardBytes)
    this.mtools('mcopy', 'muster-esp', '::/u-boot.bin', this.#directory)
    const say = (): void => undefined
    const recipe = { ...defaultRecipe, architecture: 'aarch64', firmware: false } as const
    const base = await provideBase(imageCache, recipe, ['etcd-client', 'etcd-server', 'openssl'], { say })
    const root = await openRoot(`tar:${base}`, this.#directory, say, undefined, 'arm64')
    const [tree] = deviceTrees(root, 'bcm2837-rpi-3-b.dtb').values()
    // QEMU's watchdog resets the board the moment that it is started, so no driver may find it.
    writeFileSync(
      join(this.#directory, 'board.dtb'),
      tree!.toString('latin1').replaceAll('brcm,bcm2835-pm', 'none,bcm2835-pm'),
      'latin1',
    )
  }

  get partitions(): readonly Partition[] {
    const text = execFileSync('sfdisk', ['--json', this.card], { encoding: 'utf8', stdio: 'pipe' })
    return (JSON.parse(text) as { partitiontable: { partitions: Partition[] } }).partitiontable.partitions
  }

  offsetOf(partition: string): number {
    return 512 * this.partitions.find(({ name }) => name === partition)!.start
  }

  mtools(program: string, partition: string, ...words: readonly string[]): string {
    const env = { ...process.env, MTOOLS_SKIP_CHECK: '1' }
    return execFileSync(program, ['-i', `${this.card}@@${this.offsetOf(partition)}`, ...words], {
      encoding: 'utf8',
      env,
    })
  }

  /** Powers the board on until it reboots, panics or prints `until`. Returns what its console showed. */
  async boot(until?: RegExp): Promise<string> {
    const board =
      '-M raspi3b -accel tcg,tb-size=1024 -display none -no-reboot -kernel u-boot.bin -dtb board.dtb'
    const devices = '-drive if=sd,format=raw,cache=unsafe,file=card -serial null -serial stdio'
    const qemu = spawn('qemu-system-aarch64', `${board} ${devices}`.split(' '), {
      cwd: this.#directory,
      stdio: ['ignore', 'pipe', 'ignore'],
      timeout: 1_800_000 * timeFactor,
    })
    let text = ''
    qemu.stdout.setEncoding('utf8').on('data', (more: string) => {
      text += more
      appendFileSync(join(this.#directory, 'console.log'), more)
      const end = text.slice(-more.length - 200)
      if (until?.test(end) === true || /Kernel panic - |reboot: Restarting/.test(end)) qemu.kill()
    })
    await once(qemu, 'close')
    return text
  }
}
