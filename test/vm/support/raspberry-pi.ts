import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { monitor } from '../../../src/lab/vm/monitor.ts'
import { provideFirmware } from '../../../src/lab/vm/tools.ts'
import { imageCache } from '../../../src/os/image/kit.ts'
import { deviceTrees } from '../../../src/os/image/card/raspberry-pi.ts'
import { defaultRecipe } from '../../../src/os/image/packages.ts'
import { openRoot } from '../../../src/os/image/root/open-root.ts'
import { provideBase } from '../../../src/os/image/stages/base.ts'
import { acceleratorArguments } from '../../../src/lab/vm/qemu.ts'
import { debianSources } from '../../../src/os/image/apt-sources.ts'
import { timeFactor } from '../../support/time-factor.ts'

interface Partition {
  readonly name: string
  readonly start: number
  readonly size: number
}

const boards = {
  /**
   * Runs the card's own U-Boot, which QEMU loads in place of the Pi's firmware. It is too slow for a whole boot, and its
   * card slot would take minutes for the kernel alone, so the card is a USB disk.
   */
  pi3: [
    '-M raspi3b -accel tcg,thread=single -kernel u-boot.bin -dtb board.dtb -serial null',
    '-device usb-storage,drive=card,id=disk,port=1 -qmp unix:monitor,server=on,wait=off',
  ],
  /** The same release of U-Boot, built for QEMU's own board. */
  generic: [
    '-nodefaults -M virt,acpi=off -m 2048 -bios ../u-boot/usr/lib/u-boot/qemu_arm64/u-boot.bin',
    ...acceleratorArguments('tcg', 'aarch64'),
    '-device virtio-blk-device,drive=card -device virtio-rng-device',
    '-netdev user,id=link,restrict=on -device virtio-net-device,netdev=link',
  ],
}

/** A card in an emulated board with U-Boot. */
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
    const uBoot = join(this.#directory, '../u-boot')
    if (!existsSync(uBoot))
      execFileSync('mmdebstrap', [
        '--quiet',
        '--variant=extract',
        '--include=u-boot-qemu',
        'trixie',
        uBoot,
        ...debianSources('trixie'),
      ])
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
  async boot(until: RegExp, board: keyof typeof boards = 'generic'): Promise<string> {
    const common =
      '-display none -no-reboot -blockdev file,node-name=card,filename=card,cache.no-flush=on -serial stdio'
    const qemu = spawn('qemu-system-aarch64', `${boards[board].join(' ')} ${common}`.split(' '), {
      cwd: this.#directory,
      stdio: ['ignore', 'pipe', 'ignore'],
      timeout: 1_800_000 * timeFactor,
    })
    let text = ''
    let replugged: Promise<unknown> | undefined
    qemu.stdout.setEncoding('utf8').on('data', (more: string) => {
      text += more
      appendFileSync(join(this.#directory, 'console.log'), more)
      const end = text.slice(-more.length - 200)
      if (board === 'pi3' && end.includes('Linux version')) replugged ??= this.#replug()
      if (until.test(end) || /Kernel panic - |reboot: Restarting/.test(end)) qemu.kill()
    })
    await once(qemu, 'close')
    await replugged
    return text
  }

  /**
   * QEMU's USB controller reports a device only once, and U-Boot has taken that report. A running driver can miss the
   * next one, so the board is paused and the disk plugged in again before Linux loads its driver.
   */
  async #replug(): Promise<void> {
    const socket = join(this.#directory, 'monitor')
    await monitor(socket, [{ execute: 'stop' }, { execute: 'device_del', arguments: { id: 'disk' } }])
    // QEMU releases the card a moment after it has removed the disk.
    await sleep(2_000)
    await monitor(socket, [
      { execute: 'device_add', arguments: { driver: 'usb-storage', drive: 'card', port: '1' } },
      { execute: 'cont' },
    ])
  }
}
