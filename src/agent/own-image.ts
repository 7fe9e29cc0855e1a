import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '../components/index.ts'
import { safeLevel } from '../components/safe-level.ts'
import { announced, levelMax } from '../core/model/level.ts'
import type { NodeFacts } from '../core/model/member.ts'
import { writeSystem } from '../core/model/rollout.ts'
import type { Installations } from '../core/ports.ts'
import { errorText } from '../errors/index.ts'
import { namesIn } from '../system/files.ts'
import { machineMarks } from '../system/machine-marks.ts'

// What the agent reports about the image that it runs on. On other systems there is none.

/** The image and configuration for this node's record. A failing disk does not prevent the start. */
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

/** Public keys that may sign images for this machine, in PEM. */
export async function imageKeysOf(root: string): Promise<readonly string[]> {
  const directory = join(root, machineMarks.imageKeys)
  const names = (await namesIn(directory)).filter((name) => name.endsWith('.pem'))
  return Promise.all(names.map((name) => readFile(join(directory, name), 'utf8')))
}

/** How often to check whether the trial is over. */
const trialPollMs = 10_000

/**
 * If the node has announced less than its highest protocol level, waits until its image has passed the trial. Returns a
 * function that stops watching.
 */
export function watchTrial(root: string, { version }: NodeFacts, onProven: () => void): () => void {
  if (announced(version).level === levelMax) return () => undefined
  const timer = setInterval(() => {
    void safeLevel(root).then((level) => {
      if (level < levelMax) return
      clearInterval(timer)
      onProven()
    })
  }, trialPollMs)
  return () => clearInterval(timer)
}
