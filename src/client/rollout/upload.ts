import { AgentError, callRoute, streamRoute } from '../../api/call.ts'
import type { ReleaseEvent, ReleasesRequest } from '../../api/resources.ts'
import type { Hash } from '../../core/model/ids.ts'
import { MusterError } from '../../errors/index.ts'
import type { Session } from '../session.ts'

/** The node reports progress every few seconds. After this much silence, it counts as unreachable. */
const silenceMs = 60_000

/** Chunks in flight. More would not be faster, and each takes memory at both ends. */
const chunksInFlightMax = 4

interface UploadSource {
  /** Reads a chunk. Throws if their source cannot be read. */
  readonly read: (chunk: Hash) => Promise<Uint8Array>
  /** From 0 to 1. */
  readonly onProgress: (share: number) => void
}

/**
 * Stages releases on the node, and sends the chunks that it asks for. Resolves when the node has verified everything. Throws
 * the node's error, or why the source cannot be read.
 */
export function uploadReleases(
  session: Session,
  releases: ReleasesRequest,
  source: UploadSource,
): Promise<void> {
  return sendChunks(
    session,
    (signal) => streamRoute(session.socket, 'POST /v1/releases', releases, signal),
    source,
  )
}

/** The same for any route that asks for chunks. */
export async function sendChunks(
  { socket, signal }: Session,
  open: (signal: AbortSignal) => AsyncIterable<ReleaseEvent>,
  { read, onProgress }: UploadSource,
): Promise<void> {
  const ending = new AbortController()
  const all = AbortSignal.any([signal, ending.signal])
  const silence = setTimeout(() => ending.abort(), silenceMs)
  const inFlight = new Set<Promise<void>>()
  let failure: unknown
  const send = async (chunk: Hash): Promise<void> => {
    try {
      await callRoute(
        socket,
        'POST /v1/releases/{piece}',
        { piece: chunk, bytes: await read(chunk) },
        { signal: all },
      )
    } catch (error) {
      // A node that has given up rejects further chunks. Its last line says why.
      if (error instanceof AgentError && error.code === 'ERR_USAGE') return
      failure ??= error
      ending.abort()
    }
  }
  try {
    for await (const event of open(all)) {
      silence.refresh()
      if (event.kind === 'Done') return
      if (event.kind === 'Error') throw new AgentError(event)
      if (event.kind === 'Progress') {
        onProgress(event.share)
        continue
      }
      const sending = send(event.piece).finally(() => inFlight.delete(sending))
      inFlight.add(sending)
      if (inFlight.size >= chunksInFlightMax) await Promise.race(inFlight)
    }
  } catch (error) {
    signal.throwIfAborted()
    throw error
  } finally {
    clearTimeout(silence)
    ending.abort()
    await Promise.all(inFlight)
  }
  signal.throwIfAborted()
  if (failure !== undefined) throw failure as Error
  const path = typeof socket === 'string' ? socket : socket.path
  throw new MusterError('ERR_AGENT_UNREACHABLE', { path })
}
