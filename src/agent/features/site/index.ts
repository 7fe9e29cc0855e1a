import type { ServerResponse } from 'node:http'
import type { EventQuery } from '../../../api/site-resources.ts'
import type { SiteObserver } from './observer.ts'

export type SiteService = Pick<
  SiteObserver,
  'refresh' | 'intervalMs' | 'site' | 'events' | 'plans' | 'support'
>

/** Shows a client that its connection works. */
const heartbeatMs = 10_000

/** The first line waits this long for the other nodes. */
const firstLineMs = { site: 300, events: 5_000 }

export function streamSite(service: SiteService, response: ServerResponse): Promise<void> {
  let last = ''
  return stream(service, 'site', response, (isDue) => {
    const site = service.site()
    // Times that merely advance are not a change. A new report is one, and shows in the age.
    const content = JSON.stringify({
      ...site,
      now: 0,
      time: '',
      nodes: site.nodes.map(({ report, ageMs, self, ...node }) => ({
        ...node,
        report: self
          ? {
              ...report,
              usage: null,
              paths: report?.paths.map(({ to, kind, relay }) => [to, kind, relay]),
              problems: report?.problems.map(({ message }) => message),
              waiting: report?.waiting.map(({ message }) => message),
            }
          : report && site.now - (ageMs ?? 0),
      })),
    })
    if (content === last && !isDue) return undefined
    last = content
    return site
  })
}

export function streamEvents(
  service: SiteService,
  query: EventQuery,
  response: ServerResponse,
): Promise<void> {
  const startedAt = performance.now()
  let { after = '' } = query
  let gaps = ''
  return stream(service, 'events', response, (isDue) => {
    const since =
      query.sinceMs === undefined ? {} : { sinceMs: query.sinceMs + performance.now() - startedAt }
    const list = service.events({ ...query, ...since, after })
    if (list.items.length === 0 && JSON.stringify(list.gaps) === gaps && !isDue) return undefined
    after = list.cursor
    gaps = JSON.stringify(list.gaps)
    return list
  })
}

/** Writes each line that `next` returns, until the client hangs up. Nothing is asked for a client that does not read. */
async function stream(
  service: SiteService,
  what: 'site' | 'events',
  response: ServerResponse,
  next: (isDue: boolean) => object | undefined,
): Promise<void> {
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => void setTimeout(resolve, ms).unref())
  response.writeHead(200, { 'content-type': 'application/x-ndjson' })
  await Promise.race([service.refresh(what), sleep(firstLineMs[what])])
  for (let sentAt = Number.NEGATIVE_INFINITY; !response.destroyed; await sleep(service.intervalMs)) {
    if (response.writableNeedDrain) continue
    void service.refresh(what)
    const line = next(performance.now() - sentAt >= heartbeatMs - service.intervalMs)
    if (line === undefined) continue
    sentAt = performance.now()
    response.write(`${JSON.stringify(line)}\n`)
  }
}
