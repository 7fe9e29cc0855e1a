import { existsSync } from 'node:fs'
import { release } from 'node:os'
import { delimiter, join } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { readIfPossible } from '../../system/files.ts'
import { configPaths, imageFiles, systemPaths } from '../model/layout.ts'
import { parseReceipt } from '../model/receipt.ts'
import { supportsXfs, ukiHeadBytes } from '../model/uki.ts'
import { type DataFileSystem, missingForXfs } from '../model/xfs.ts'
import type { OpenImage } from './open-image.ts'

/** The file system of a new installation's data. Logs why, if that is ext4 and the configuration has not asked for it. */
export async function chooseFileSystem(
  run: RunProgram,
  image: OpenImage,
  say: (line: string) => void,
): Promise<DataFileSystem> {
  const missing = (await imageSupportsXfs(image)) ? await missingHere(run) : undefined
  if (missing?.length === 0) return 'xfs'
  const cause = missing ? `the installer lacks ${missing.join(', ')}` : 'the image does not support XFS'
  say(`the data partition gets ext4, on which backups pause pods for longer: ${cause}`)
  return 'ext4'
}

/** The file system that the installer gave the machine below `root`. Its data disks get the same. */
export function installedFileSystem(root: string): DataFileSystem {
  const text = readIfPossible(join(root, systemPaths.config, configPaths.receipt))
  return parseReceipt(text ?? '')?.fileSystem ?? 'ext4'
}

/** Throws ERR_IMAGE_FILE_SYSTEM if the image could not mount a machine's data. */
export async function requireMountable(image: OpenImage, fileSystem: DataFileSystem = 'ext4'): Promise<void> {
  if (fileSystem === 'xfs' && !(await imageSupportsXfs(image)))
    throw new MusterError('ERR_IMAGE_FILE_SYSTEM', { version: image.manifest.version })
}

/** Reads the boot entry to its end, where its digest is checked. */
async function imageSupportsXfs(image: OpenImage): Promise<boolean> {
  let head = Buffer.alloc(0)
  for await (const chunk of image.open(imageFiles.installed))
    if (head.length < ukiHeadBytes) head = Buffer.concat([head, chunk])
  return supportsXfs(head)
}

async function missingHere(run: RunProgram): Promise<readonly string[]> {
  // mkfs.xfs takes no offset, so it needs a loop device.
  if (process.getuid?.() !== 0 || !existsSync('/dev/loop-control')) return ['access to loop devices']
  await run(['modprobe', 'xfs']).catch(() => undefined)
  const directories = (process.env['PATH'] ?? '').split(delimiter)
  return missingForXfs({
    kernelRelease: release(),
    hasDriver: /\txfs$/m.test(readIfPossible('/proc/filesystems') ?? ''),
    hasProgram: (name) => directories.some((directory) => existsSync(join(directory, name))),
  })
}
