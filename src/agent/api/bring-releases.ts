import type { Hash } from '../../core/model/ids.ts'
import { MusterError } from '../../errors/index.ts'
import { AgentError, type AgentSocket, callAgent, followAgent } from '../../api/call.ts'
import type { ReleaseEvent, ReleasesRequest } from '../../api/resources.ts'

/** The machine says something every few seconds. After this silence, it counts as gone. */
const silenceMs = 60_000

/** Pieces that are on their way at the same time: more would not be faster, and each takes memory at both ends. */
const piecesAtOnce = 4

export interface BringWork {
  /** A piece of the releases. Throws if their source cannot be read. */
  readonly read: (piece: Hash) => Promise<Uint8Array>
  /** From 0 to 1. */
  readonly onProgress: (share: number) => void
  readonly signal: AbortSignal
}

/**
 * Has releases written beside what runs on the machine behind a socket, and gives it the pieces that it asks for. Resolves
 * when everything is there and checked. Throws what the machine answers, or why the source cannot be read.
 */
export async function bringReleases(
  socket: AgentSocket,
  releases: ReleasesRequest,
  { read, onProgress, signal }: BringWork,
): Promise<void> {
  const ending = new AbortController()
  const all = AbortSignal.any([signal, ending.signal])
  const gone = setTimeout(() => ending.abort(), silenceMs)
  const underWay = new Set<Promise<void>>()
  let failure: unknown
  const give = async (piece: Hash): Promise<void> => {
    try {
      await callAgent(socket, 'POST', `/v1/releases/${piece}`, await read(piece), { signal: all })
    } catch (error) {
      // A machine that has given up asks for nothing any more. Its last line says why.
      if (error instanceof AgentError && error.code === 'ERR_USAGE') return
      failure ??= error
      ending.abort()
    }
  }
  try {
    for await (const event of followAgent<ReleaseEvent>(socket, 'POST', '/v1/releases', releases, all)) {
      gone.refresh()
      if (event.kind === 'Done') return
      if (event.kind === 'Error') throw new AgentError(event)
      if (event.kind === 'Progress') {
        onProgress(event.share)
        continue
      }
      const giving = give(event.piece).finally(() => underWay.delete(giving))
      underWay.add(giving)
      if (underWay.size >= piecesAtOnce) await Promise.race(underWay)
    }
  } finally {
    clearTimeout(gone)
    ending.abort()
    await Promise.all(underWay)
  }
  if (failure !== undefined) throw failure as Error
  signal.throwIfAborted()
  const path = typeof socket === 'string' ? socket : socket.path
  throw new MusterError('ERR_AGENT_UNREACHABLE', { path })
}
