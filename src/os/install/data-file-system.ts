import { existsSync } from 'node:fs'
import { release } from 'node:os'
import { delimiter, join } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { readIfPossible } from '../../system/files.ts'
import { configPaths, imageFiles, systemPaths } from '../model/layout.ts'
import { parseReceipt } from '../model/receipt.ts'
import { supportsXfs } from '../model/uki.ts'
import { type DataFileSystem, missingForXfs } from '../model/xfs.ts'
import { loadFile } from './admit-entry.ts'
import type { OpenImage } from './open-image.ts'

/** The file system for the data of a new installation with this boot entry, or of the running image. Logs why, if that is ext4. */
export async function chooseFileSystem(
  run: RunProgram,
  entry: Uint8Array | 'running',
  say: (line: string) => void,
): Promise<DataFileSystem> {
  const missing = entry === 'running' || supportsXfs(entry) ? await missingHere(run) : undefined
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

/** Throws ERR_IMAGE_FILE_SYSTEM if the image could not mount a machine's data. The returned one fetches no file twice. */
export async function requireMountable(
  source: OpenImage,
  fileSystem: DataFileSystem = 'ext4',
): Promise<OpenImage> {
  if (fileSystem === 'ext4') return source
  const { bytes, image } = await loadFile(source, imageFiles.installed)
  if (!supportsXfs(bytes)) throw new MusterError('ERR_IMAGE_FILE_SYSTEM', { version: image.manifest.version })
  return image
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
