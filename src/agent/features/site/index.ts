import type { ServerResponse } from 'node:http'
import type { EventQuery } from '../../../api/site-resources.ts'
import { type Time, within } from '../../../system/time.ts'
import { presentPeers, presentStatus } from '../../api/present.ts'
import { openLines } from '../../api/respond.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import type { EncryptionFeature } from '../encryption/index.ts'
import type { EventsFeature } from '../events/index.ts'
import { SiteObserver, type SiteObserverInit } from './observer.ts'
import { Scrubber } from './scrub.ts'
import { supportFiles } from './support.ts'
import { readUsage } from './usage.ts'

/** Shows a client that its connection works. A dashboard must notice within seconds that it does not. */
const heartbeatMs = { site: 2_000, events: 10_000 }

/** The first line waits this long for the other nodes. */
const firstLineMs = { site: 300, events: 5_000 }

/** Shows the reports, events and logs of all nodes, on demand. */
export function siteFeature(
  context: Context,
  { journal, scrub, secrets }: EventsFeature,
  { protection }: EncryptionFeature,
  applications: SiteObserverInit['applications'],
  describe?: SiteObserverInit['describe'],
): Serving<'site' | 'events' | 'plans' | 'support'> & { readonly observer: SiteObserver } {
  const { root, view, time } = context
  const site = new SiteObserver({
    ...context,
    port: context.site,
    usage: () => readUsage(root),
    protection,
    applications,
    describe,
    entries: () => journal.entries,
    scrub,
    support: async () => {
      const logs = await (await import('../../../components/logs.ts')).readLogs(root, context.services)
      const peers = presentPeers(view(), context.network.peers())
      const config = { ...context.config, saidBy: undefined, specInForce: view().spec }
      const known = secrets(true)
      const input = { ...logs, status: presentStatus(view(), context.status()), peers, config }
      return supportFiles(input, new Scrubber(() => known))
    },
  })
  return {
    observer: site,
    routes: {
      'GET /v1/site': () => site.refresh('site').then(() => site.site()),
      'GET /v1/site/watch': (_, response) => streamSite(site, time, response),
      'GET /v1/events': (query) => site.refresh('events').then(() => site.events(query)),
      'GET /v1/events/watch': (query, response) => streamEvents(site, time, query, response),
      'GET /v1/plans': () => site.refresh('events').then(() => site.plans()),
      'GET /v1/support': ({ node }) => site.support(node),
    },
  }
}

function streamSite(service: SiteObserver, time: Time, response: ServerResponse): Promise<void> {
  let last = ''
  return stream(service, time, 'site', response, (isDue) => {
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
    return { ...site, nextInMs: Math.max(heartbeatMs.site, service.intervalMs) }
  })
}

function streamEvents(
  service: SiteObserver,
  time: Time,
  query: EventQuery,
  response: ServerResponse,
): Promise<void> {
  const startedAt = time.now()
  let { after = '' } = query
  let gaps = ''
  return stream(service, time, 'events', response, (isDue) => {
    const since = query.sinceMs === undefined ? {} : { sinceMs: query.sinceMs + time.now() - startedAt }
    const list = service.events({ ...query, ...since, after })
    if (list.items.length === 0 && JSON.stringify(list.gaps) === gaps && !isDue) return undefined
    after = list.cursor
    gaps = JSON.stringify(list.gaps)
    return list
  })
}

/** Writes each line that `next` returns, until the client hangs up. Nothing is asked for a client that does not read. */
async function stream(
  service: SiteObserver,
  time: Time,
  what: 'site' | 'events',
  response: ServerResponse,
  next: (isDue: boolean) => object | undefined,
): Promise<void> {
  const send = openLines(response)
  await within(time, firstLineMs[what], service.refresh(what))
  for (let sentAt = Number.NEGATIVE_INFINITY; !response.destroyed; await time.sleep(service.intervalMs)) {
    if (response.writableNeedDrain) continue
    void service.refresh(what)
    const line = next(time.now() - sentAt >= heartbeatMs[what] - service.intervalMs)
    if (line === undefined) continue
    sentAt = time.now()
    send(line)
  }
}
