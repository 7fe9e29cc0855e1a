import { streamRoute } from '../api/call.ts'
import type { EventList, EventQuery, SiteResource } from '../api/site-resources.ts'
import { MusterError } from '../errors/index.ts'
import type { Session } from './session.ts'
import { reconnecting } from './wait.ts'

/** An agent sends a line at least every 10 s. A stream that is silent for longer has lost its connection. */
const silenceMs = 35_000

/** How late a line may be for which the agent has named a time. */
const latenessMs = 5_000

/** Ids that a stream remembers, to drop what an agent repeats after its restart. More than an agent keeps. */
const rememberedMax = 50_000

export function watchSite(session: Session): AsyncGenerator<SiteResource> {
  return reconnecting(session, () =>
    untilSilent(
      session,
      (signal) => streamRoute(session.socket, 'GET /v1/site/watch', undefined, signal),
      ({ nextInMs }) => (nextInMs === undefined ? silenceMs : nextInMs + latenessMs),
    ),
  )
}

export async function* watchEvents(session: Session, query: EventQuery): AsyncGenerator<EventList> {
  const seen = new Set<string>()
  let resumed = query
  let gaps: string | undefined
  const lists = reconnecting(session, () =>
    untilSilent(session, (signal) => streamRoute(session.socket, 'GET /v1/events/watch', resumed, signal)),
  )
  for await (const list of lists) {
    resumed = { ...query, after: list.cursor }
    const items = list.items.filter(({ id }) => !seen.has(id))
    for (const { id } of items) seen.add(id)
    for (const id of seen)
      if (seen.size > rememberedMax) seen.delete(id)
      else break
    if (items.length === 0 && JSON.stringify(list.gaps) === gaps) continue
    gaps = JSON.stringify(list.gaps)
    yield { ...list, items }
  }
}

/** Ends a stream that has gone silent, with ERR_AGENT_UNREACHABLE. */
async function* untilSilent<Line>(
  { signal, socket }: Session,
  open: (signal: AbortSignal) => AsyncIterable<Line>,
  patienceMs: (line: Line) => number = () => silenceMs,
): AsyncGenerator<Line> {
  const silence = new AbortController()
  let timer = setTimeout(() => silence.abort(), silenceMs)
  try {
    for await (const line of open(AbortSignal.any([signal, silence.signal]))) {
      clearTimeout(timer)
      yield line
      timer = setTimeout(() => silence.abort(), patienceMs(line))
    }
  } finally {
    clearTimeout(timer)
  }
  if (silence.signal.aborted && typeof socket !== 'string') socket.abandon?.()
  throw new MusterError('ERR_AGENT_UNREACHABLE', { path: typeof socket === 'string' ? socket : socket.path })
}
