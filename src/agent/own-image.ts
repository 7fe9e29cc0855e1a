import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '../components/index.ts'
import { writeSystem } from '../core/model/rollout.ts'
import type { Installations } from '../core/ports.ts'
import { errorText } from '../errors/index.ts'
import { namesIn } from '../system/files.ts'
import { machineMarks } from '../system/machine-marks.ts'

// What a machine tells others of the image that runs on it. On other systems there is none.

/** What its record shows of image and configuration. A disk that fails hinders no start. */
export async function shownSystemOf(
  installations: Installations | undefined,
  logger: Logger,
): Promise<{ readonly system?: string }> {
  try {
    const running = await installations?.running?.()
    return running === undefined ? {} : { system: writeSystem(running) }
  } catch (error) {
    logger.warn({ reason: 'SystemUnseen' }, errorText(error))
    return {}
  }
}

/** Public keys of whoever may sign images for this machine, in PEM. */
export async function imageKeysOf(root: string): Promise<readonly string[]> {
  const directory = join(root, machineMarks.imageKeys)
  const names = (await namesIn(directory)).filter((name) => name.endsWith('.pem'))
  return Promise.all(names.map((name) => readFile(join(directory, name), 'utf8')))
}
