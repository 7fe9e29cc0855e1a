import { createBootEntries } from '../disk/boot-entries.ts'
import { createFirmware } from '../disk/firmware.ts'
import { createLoaderMemory } from '../disk/loader-choices.ts'
import { createLoaderFiles } from '../disk/loader-files.ts'
import { createPlatform } from '../disk/platform.ts'
import { createTextFile } from '../disk/text-file.ts'
import { readDiskFacts } from '../disk/disk-facts.ts'
import { openDiskTarget } from '../disk/disk-target.ts'
import { createFileSystems } from '../disk/file-systems.ts'
import { runProgram } from '../../adapters/exec.ts'
import { readImageKeys, trustImageKeys } from '../disk/image-keys.ts'
import { openImageSource } from '../disk/image-source.ts'
import { readMediaFile } from '../disk/media-file.ts'
import type { InstallerComponents, LoaderFiles } from '../ports.ts'

// Composition root for disks and images. It loads no network code, so that commands start quickly.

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
    openPlatform: (root) => createPlatform({ run }, root),
    openLoader: ({ variables, file }) =>
      createLoaderMemory({ run }, { variables, file: createTextFile(file) }),
    lock: async (path) => {
      // The lock needs a C library. Most commands take no lock and do not load it.
      const { acquireLock } = await import('../../system/file-lock.ts')
      return acquireLock(path)
    },
  }
}

/** The boot loader on the mounted ESP. `variables`: where efivarfs is mounted. */
export function openLoaderFiles(places: { readonly esp: string; readonly variables: string }): LoaderFiles {
  return createLoaderFiles({ run: runProgram }, places)
}
