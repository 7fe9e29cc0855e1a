import { join, resolve } from 'node:path'
import { Readable } from 'node:stream'
import { callRoute, streamRoute } from '../api/call.ts'
import type { VolumeList } from '../api/site-resources.ts'
import type { ErrandResult, VolumeErrand } from '../api/volume-resources.ts'
import { fileParts } from '../components/backup-reading.ts'
import { repositoryFile } from '../core/backups/volume-choice.ts'
import { hasCode, messageOf } from '../errors/index.ts'
import { exists } from '../system/files.ts'
import type { Session } from './session.ts'

// A single machine may have no room for the backup of a large volume. This computer then takes and serves its packs.

/** The node syncs each file, and may be taking a backup. */
export const uploadSilenceMs = 600_000

interface Copies {
  /** The directory `volumes`. */
  readonly directory: string
  /** Completes the copy at this path, and returns the name of its list. */
  readonly complete?: (path: string, id: string) => Promise<string>
}

/** Where the copy of a repository is. Undefined for names that a node must not send. */
export function copyPath(directory: string, claim: string, id: string): string | undefined {
  const isValid = /^[a-z0-9-]+\/[a-z0-9.-]+$/.test(claim) && /^[0-9a-f]{32}$/.test(id)
  return isValid ? resolve(directory, claim.replace('/', '_'), id) : undefined
}

/** Runs the node's errands until it is disposed. If the link breaks, the node's own work fails, and says why. */
export async function runErrands(
  session: Session,
  { isAlone }: VolumeList,
  copies?: Copies,
): Promise<Disposable> {
  const ending = new AbortController()
  const signal = AbortSignal.any([session.signal, ending.signal])
  const visit = {
    directory: copies ? resolve(copies.directory) : '',
    takesCopies: copies?.complete !== undefined,
  }
  const begun = Promise.withResolvers<void>()
  const answer = async (errand: VolumeErrand): Promise<unknown> => {
    const result = { ticket: errand.ticket, ...(await resultOf(errand, copies, signal)) }
    return callRoute(session.socket, 'POST /v1/volumes/errand', result, {
      signal,
      timeoutMs: uploadSilenceMs,
    })
  }
  const follow = async (): Promise<void> => {
    for await (const line of streamRoute(session.socket, 'POST /v1/volumes/visit', visit, signal)) {
      begun.resolve()
      if (line.kind === 'Errand') answer(line).catch(() => ending.abort())
    }
  }
  if (isAlone) await Promise.race([begun.promise, follow().catch(() => undefined)])
  return { [Symbol.dispose]: () => ending.abort() }
}

async function resultOf(
  { claim, id, name, directory }: VolumeErrand,
  copies: Copies | undefined,
  signal: AbortSignal,
): Promise<Omit<ErrandResult, 'ticket'>> {
  const saying = (outcome: string, text = ''): Omit<ErrandResult, 'ticket'> => ({
    outcome,
    parts: Readable.from([Buffer.from(text)]),
  })
  const own = copies && copyPath(copies.directory, claim, id)
  if (name === '' && own && copies.complete)
    return copies.complete(own, id).then(
      (list) => saying('done', list),
      (error: unknown) =>
        hasCode(error, 'ERR_VOLUME') ? saying('lacking') : saying('failed', messageOf(error)),
    )
  // Only a file that is named by its hash, in a folder that is named after the node's own repository.
  if (name.startsWith('data/') && repositoryFile.test(name))
    for (const path of [own, directory && copyPath(directory, claim, id)])
      if (path && (await exists(join(path, name))))
        return { outcome: 'done', parts: fileParts(join(path, name), signal) }
  return saying('lacking')
}
