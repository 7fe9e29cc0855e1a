import { createBootEntries } from '../os/disk/boot-entries.ts'
import { createFirmware } from '../os/disk/firmware.ts'
import { createLoaderMemory } from '../os/disk/loader-choices.ts'
import { createTextFile } from '../os/disk/text-file.ts'
import { readDiskFacts } from '../os/disk/disk-facts.ts'
import { openDiskTarget } from '../os/disk/disk-target.ts'
import { createFileSystems } from '../os/disk/file-systems.ts'
import { runProgram } from '../adapters/exec.ts'
import { readImageKeys, trustImageKeys } from '../os/disk/image-keys.ts'
import { openImageSource } from '../os/disk/image-source.ts'
import { readMediaFile } from '../os/disk/media-file.ts'
import type { DiskFacts } from '../os/model/disk-choice.ts'
import type { VerifySignature } from '../os/model/manifest.ts'
import type { RunProgram } from '../core/ports.ts'
import type {
  BootEntries,
  DiskMode,
  DiskTarget,
  FileSystemImages,
  Firmware,
  ImageSource,
  LoaderMemory,
  TextFile,
} from '../os/ports.ts'

// Composition root for disks and images. It loads no network code, so that it starts at once.

/** The components that install, upgrade and inspect images. */
export interface InstallerComponents {
  readonly run: RunProgram
  readonly fileSystems: FileSystemImages
  readonly firmware: Firmware
  /** Facts of every disk. `hasInstallation` is always false here, since nobody has looked at the content. */
  readDisks(): Promise<readonly DiskFacts[]>
  /** Throws ERR_DISK, ERR_DISK_BUSY. */
  openDisk(path: string, mode: DiskMode): Promise<DiskTarget>
  /** Reads a file from a medium of muster; undefined if there is none, or if it is larger than `bytesMax`. */
  readMedium(path: string, name: string, bytesMax: number): Uint8Array | undefined
  openSource(reference: string): Promise<ImageSource>
  readKeys(paths: readonly string[]): Promise<VerifySignature>
  /** The same for keys that are at hand, in PEM. */
  trustKeys(keys: readonly string[]): VerifySignature
  openEntries(directory: string): BootEntries
  openText(path: string): TextFile
  /** `variables`: where efivarfs is mounted; `file`: the loader's own. */
  openLoader(places: { readonly variables: string; readonly file: string }): LoaderMemory
  /** Takes a lock that ends with this process at the latest, or returns the process that has it (0: unknown). */
  lock(path: string): Promise<{ release(): Promise<void> } | { readonly heldBy: number }>
}

/** Creates the components for the disks and the firmware of this machine. */
export function createInstaller(): InstallerComponents {
  const run = runProgram
  return {
    run,
    fileSystems: createFileSystems({ run }),
    firmware: createFirmware({ run }, { variables: '/sys/firmware/efi/efivars' }),
    readDisks: () => readDiskFacts(run),
    openDisk: (path, mode) => openDiskTarget({ run }, path, { mode }),
    readMedium: readMediaFile,
    openSource: openImageSource,
    readKeys: readImageKeys,
    trustKeys: trustImageKeys,
    openEntries: (directory) => createBootEntries({ run }, { directory }),
    openText: createTextFile,
    openLoader: ({ variables, file }) =>
      createLoaderMemory({ run }, { variables, file: createTextFile(file) }),
    lock: async (path) => {
      // The lock needs a C library. Most commands take no lock and do not load it.
      const { acquireLock } = await import('../adapters/store/lock.ts')
      return acquireLock(path)
    },
  }
}
