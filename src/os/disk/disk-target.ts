import { constants } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { mkdtemp, open, readFile, realpath, stat, rmdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { basename } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import { cryptTable } from '../model/crypt-table.ts'
import { volumeSectorBytes } from '../model/layout.ts'
import type { DiskMode, DiskRegion, DiskTarget, NewFileSystem } from '../ports.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { mke2fsCommand } from './mke2fs.ts'
import { mkfsXfsCommand } from './mkfs-xfs.ts'

/** Enough to make a file system on a slow disk. Its inode tables take most of the time. */
const makeTimeoutMs = 10 * 60_000

export interface DiskTargetOptions {
  readonly mode: DiskMode
}

/** Opens a block device or a plain file as a `DiskTarget`. Throws ERR_DISK, and ERR_DISK_BUSY if a claim is refused. */
export async function openDiskTarget(
  { run }: { readonly run: RunProgram },
  path: string,
  { mode }: DiskTargetOptions,
): Promise<DiskTarget> {
  const isDevice = await guarded(path, async () => (await stat(path)).isBlockDevice())
  const claim = isDevice && mode === 'claim' ? await claimDevice(path) : undefined
  let file: FileHandle | undefined
  try {
    file = await guarded(path, () => open(path, mode === 'read' ? 'r' : 'r+'))
    const { size } = await file.stat()
    const geometry = isDevice
      ? await guarded(path, () => readGeometry(path))
      : { sizeBytes: size, sectorBytes: 512 }
    return new FileDiskTarget(file, path, { isDevice, claim, geometry }, run)
  } catch (error) {
    await file?.close()
    await claim?.close()
    throw error
  }
}

/**
 * Claims a device for us alone. The kernel refuses this if the device or a partition of it is mounted or held, and
 * refuses other claims while the handle is open. Read-only, since closing a writable handle would look like a change.
 */
async function claimDevice(path: string): Promise<FileHandle> {
  try {
    return await open(path, constants.O_RDONLY | constants.O_EXCL)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const details = { disk: path, detail: message }
    throw new MusterError(code === 'EBUSY' ? 'ERR_DISK_BUSY' : 'ERR_DISK', details, { cause: error })
  }
}

/** What is known about a disk once it is open. */
interface OpenedDisk {
  readonly isDevice: boolean
  /** Stays open while the disk is claimed. */
  readonly claim: FileHandle | undefined
  readonly geometry: { readonly sizeBytes: number; readonly sectorBytes: number }
}

class FileDiskTarget implements DiskTarget {
  readonly path: string
  readonly sizeBytes: number
  readonly sectorBytes: number
  readonly #file: FileHandle
  readonly #isDevice: boolean
  #claim: FileHandle | undefined
  readonly #run: RunProgram

  constructor(file: FileHandle, path: string, { isDevice, claim, geometry }: OpenedDisk, run: RunProgram) {
    this.path = path
    this.sizeBytes = geometry.sizeBytes
    this.sectorBytes = geometry.sectorBytes
    this.#file = file
    this.#isDevice = isDevice
    this.#claim = claim
    this.#run = run
  }

  read(offset: number, bytes: number): Promise<Uint8Array> {
    return guarded(this.path, async () => {
      const buffer = Buffer.allocUnsafeSlow(bytes)
      let at = 0
      while (at < bytes) {
        const { bytesRead } = await this.#file.read(buffer, at, bytes - at, offset + at)
        if (bytesRead === 0) throw new Error(`it ends at byte ${offset + at}`)
        at += bytesRead
      }
      return buffer
    })
  }

  write(offset: number, bytes: Uint8Array): Promise<void> {
    return guarded(this.path, async () => {
      if (offset + bytes.byteLength > this.sizeBytes) throw new Error('write beyond the end of the disk')
      let at = 0
      while (at < bytes.byteLength) {
        const { bytesWritten } = await this.#file.write(bytes, at, bytes.byteLength - at, offset + at)
        at += bytesWritten
      }
    })
  }

  flush(): Promise<void> {
    return guarded(this.path, async () => {
      await this.#file.sync()
      // Later reads must come from the medium, not from a cache.
      if (this.#isDevice) await this.#tool(['blockdev', '--flushbufs', this.path])
    })
  }

  async makeFileSystem(region: DiskRegion, { type, label, key, fill }: NewFileSystem): Promise<void> {
    await this.flush()
    if (key !== undefined) {
      if (type === 'vfat') throw new TypeError('vfat is never encrypted')
      const command =
        type === 'xfs'
          ? await this.#mkfsXfs(label)
          : mke2fsCommand(type, label, volumeSectorBytes, 'root_owner=0:0')
      await this.#unclaimed(() =>
        this.#onVolume(region, key, (device) => this.#format(device, command, type, fill)),
      )
      return this.flush()
    }
    if (type === 'xfs') {
      const command = await this.#mkfsXfs(label)
      await this.#unclaimed(() => this.#onLoop(region, (device) => this.#format(device, command, type, fill)))
      return this.flush()
    }
    const kibibytes = Math.floor(region.bytes / 1_024)
    await this.#unclaimed(() =>
      this.#tool(
        type !== 'vfat'
          ? [
              ...mke2fsCommand(type, label, this.sectorBytes, `offset=${region.offset}`),
              this.path,
              `${kibibytes}k`,
            ]
          : [
              'mkfs.vfat',
              '-S',
              String(this.sectorBytes),
              '-n',
              label,
              '--offset',
              String(region.offset / this.sectorBytes),
              this.path,
              String(kibibytes),
            ],
      ),
    )
    if (fill !== undefined)
      await this.#unclaimed(() =>
        this.#mounted(
          type,
          ['-o', `loop,offset=${region.offset},sizelimit=${region.bytes}`, this.path],
          fill,
        ),
      )
    await this.flush()
  }

  readTextFile(region: DiskRegion, path: string): Promise<string | undefined> {
    return guarded(this.path, async () => {
      // `-c` (catastrophic mode) skips the bitmaps. They may be large, and only one file is needed.
      const place = `${this.path}?offset=${region.offset}`
      const { exitCode, stdout } = await this.#run(['debugfs', '-c', '-R', `cat /${path}`, place])
      return exitCode === 0 && stdout !== '' ? stdout : undefined
    })
  }

  async close(): Promise<void> {
    await this.#file.close()
    await this.#claim?.close()
  }

  /** Releases the claim while a program runs that needs its own, as every mkfs does. */
  async #unclaimed(work: () => Promise<unknown>): Promise<void> {
    const isClaimed = this.#claim !== undefined
    await this.#claim?.close()
    this.#claim = undefined
    await guarded(this.path, work)
    if (isClaimed) this.#claim = await claimDevice(this.path)
  }

  #mkfsXfs(label: string): Promise<readonly string[]> {
    return guarded(this.path, () => mkfsXfsCommand(this.#run, label))
  }

  async #format(
    device: string,
    command: readonly string[],
    type: string,
    fill: NewFileSystem['fill'],
  ): Promise<void> {
    await this.#tool([...command, device])
    if (fill !== undefined) await this.#mounted(type, [device], fill)
  }

  /** Works with a device that has only the region. */
  async #onLoop({ offset, bytes }: DiskRegion, work: (device: string) => Promise<void>): Promise<void> {
    const limits = [`--offset=${offset}`, `--sizelimit=${bytes}`]
    const device = await this.#tool(['losetup', '--find', '--show', ...limits, this.path])
    try {
      await work(device)
    } finally {
      await this.#tool(['losetup', '--detach', device])
    }
  }

  /** Works with the device that encrypts a region. */
  async #onVolume(
    region: DiskRegion,
    key: Uint8Array,
    work: (device: string) => Promise<void>,
  ): Promise<void> {
    const name = `muster-install-${process.pid}`
    const table = cryptTable(this.path, region, Buffer.from(key).toString('hex'))
    await this.#tool(['dmsetup', 'create', name], table)
    try {
      await work(`/dev/mapper/${name}`)
    } finally {
      await this.#tool(['dmsetup', 'remove', '--retry', name])
    }
  }

  async #mounted(
    type: string,
    source: readonly string[],
    work: (directory: string) => Promise<void>,
  ): Promise<void> {
    const directory = await mkdtemp(join(tmpdir(), 'muster-data-'))
    try {
      await this.#tool(['mount', '-t', type, ...source, directory])
      await using mount = new AsyncDisposableStack()
      mount.defer(async () => void (await this.#tool(['umount', directory])))
      await work(directory)
    } finally {
      await rmdir(directory).catch(() => undefined)
    }
  }

  async #tool(argv: readonly string[], input = ''): Promise<string> {
    const { exitCode, stdout, stderr } = await this.#run(argv, { timeoutMs: makeTimeoutMs, input })
    if (exitCode !== 0) throw new Error(`${argv[0]} failed: ${stderr.trim()}`)
    return stdout.trim()
  }
}

/** Size and logical sectors as the kernel knows them. */
async function readGeometry(
  path: string,
): Promise<{ readonly sizeBytes: number; readonly sectorBytes: number }> {
  const directory = `/sys/class/block/${basename(await realpath(path))}`
  // The kernel counts in units of 512 bytes, whatever the sectors are.
  const units = Number(await readFile(`${directory}/size`, 'utf8'))
  const sectorBytes = Number(await readFile(`${directory}/queue/logical_block_size`, 'utf8'))
  return { sizeBytes: units * 512, sectorBytes }
}

/** Turns every failure of a disk (EIO, ENODEV, ENOSPC) into ERR_DISK. */
async function guarded<T>(path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (error instanceof MusterError) throw error
    throw new MusterError('ERR_DISK', { disk: path, detail: messageOf(error) }, { cause: error })
  }
}
