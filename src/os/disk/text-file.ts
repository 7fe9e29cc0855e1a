import type { TextFile } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { readIfThere, writeDurably } from '../../system/files.ts'

/**
 * Port `TextFile` on a journalled file system: writes and syncs a new file, then renames it. Throws ERR_DISK.
 * @param mode what is secret needs 0o600
 */
export function createTextFile(path: string, mode = 0o644): TextFile {
  return {
    load: () => readIfThere(path).catch((error: unknown) => failed(path, error)),
    save: (text) => writeDurably(path, text, mode).catch((error: unknown) => failed(path, error)),
  }
}

function failed(path: string, error: unknown): never {
  throw new MusterError('ERR_DISK', { disk: path, detail: (error as Error).message }, { cause: error })
}
