import { statfs } from 'node:fs/promises'
import { MusterError } from '../../errors/index.ts'
import { realTime, type Time, within } from '../../system/time.ts'

// While the server of a network share is away, every call on it hangs. Each takes one of Node's four threads, which the
// agent needs for its own disk, and cannot be cancelled.

/** Enough for disks to spin up, and for the queue of a slow link. */
const answerMs = 120_000
const checkEveryMs = 10_000

/** By directory: whether it has answered in time. An entry stays until its call returns. */
const probes = new Map<string, Promise<true | undefined>>()
/** Work that was given up, and its directory. It goes on when the share is back, and must end before it is repeated. */
const abandoned = new Map<Promise<true>, string>()

/** Runs work on an off-site directory, for however long it takes. Throws ERR_BACKUP_WRITE while the directory hangs. */
export async function onShare<T>(
  directory: string,
  work: () => Promise<T>,
  time: Time = realTime,
): Promise<T> {
  const hung = (): MusterError =>
    new MusterError('ERR_BACKUP_WRITE', { path: directory, detail: 'its disk or share is not responding' })
  if ([...abandoned.values()].includes(directory) || !(await answers(directory, time))) throw hung()
  const result = work()
  const end = settled(result)
  while (!(await within(time, checkEveryMs, end))) {
    if (await Promise.race([end, answers(directory, time)])) continue
    abandoned.set(end, directory)
    void end.then(() => abandoned.delete(end))
    throw hung()
  }
  return result
}

/** Unlike `stat`, `statfs` is never answered from a cache. */
function answers(directory: string, time: Time): Promise<true | undefined> {
  if (!probes.has(directory)) {
    const call = settled(statfs(directory)).finally(() => probes.delete(directory))
    probes.set(directory, within(time, answerMs, call))
  }
  return probes.get(directory)!
}

function settled(result: Promise<unknown>): Promise<true> {
  return Promise.allSettled([result]).then(() => true)
}
