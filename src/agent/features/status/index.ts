import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import { apiVersion, type StatusResource } from '../../../api/resources.ts'
import type { NodeStatus } from '../../../core/status/types.ts'
import { why } from '../../../core/status/why.ts'
import { writeFailureOf } from '../../../system/files.ts'
import { later } from '../../../system/time.ts'
import { presentConditions, presentStatus } from '../../api/present.ts'
import { openLines } from '../../api/respond.ts'
import type { Controller, NextPass } from '../../runtime/controller.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import type { ApiAddressFeature } from '../api-address/index.ts'
import type { ServicesFeature } from '../services/index.ts'
import type { EventsFeature } from '../events/index.ts'
import { AddressWatch } from './address-watch.ts'
import { WaitLog } from './wait-log.ts'

/** The work for a status grows with the site, so it is built a second later for every so many nodes. */
const nodesPerSecond = 25

/** Minimum time between two lines for a watcher. */
const watchIntervalMs = 250

/** Shows this node's status: in the API, the log and the events, and to its supervisor. */
export function statusFeature(
  context: Context,
  events: EventsFeature,
  apiAddress: ApiAddressFeature | undefined,
  services?: ServicesFeature,
  whereabouts = (): readonly string[] => [],
): Serving<'livez' | 'readyz' | 'status' | 'watch' | 'why' | 'conditions' | 'controllers'> {
  const { agent, view, status, dates, runtime, notifier } = context
  const resource = (): StatusResource =>
    presentStatus(view(), status(), apiAddress?.report(), services?.report())
  const waits = new WaitLog(context.logger)
  const addresses = new AddressWatch({ peers: () => context.network.peers() })
  let latest: NodeStatus | undefined
  // Also without a request, so that it is known when a condition has changed.
  const observe = (): NextPass => {
    try {
      latest = status()
    } catch (error) {
      // Nothing could show this failure, so the agent ends, and its supervisor starts it again.
      return context.restart(error)
    }
    const current = latest
    events.record((recorder) => recorder.observe(current))
    agent.showUnreached()
    return { afterMs: 1_000 * Math.max(1, Math.ceil(view().membership.members.length / nodesPerSecond)) }
  }
  return {
    controllers: [
      { name: 'status', everyMs: 1_000, pausesFirst: true, reconcile: observe },
      {
        name: 'wait-log',
        everyMs: 5_000,
        pausesFirst: true,
        reconcile: () => waits.observe(latest ?? status()),
      },
      {
        name: 'disk-probe',
        everyMs: 20_000,
        pausesFirst: true,
        reconcile: async () =>
          void (agent.probeFailure = await writeFailureOf(join(context.root, context.config.stateDirectory))),
      },
      ...(notifier.isActive ? [watchdog(context)] : []),
    ],
    conditions: (current) => [addresses.condition(current), runtime.condition],
    routes: {
      'GET /livez': () => ({ apiVersion, kind: 'Health', ok: true }),
      'GET /readyz': (_, response) => {
        const { ready, waiting } = status()
        if (!ready) response.statusCode = 503
        return dates.addTo({ apiVersion, kind: 'Health', ok: ready, waiting })
      },
      'GET /v1/status': () => dates.addTo(resource()),
      'GET /v1/watch': (_, response) => watch(context, resource, response),
      'GET /v1/why': () => ({
        apiVersion,
        kind: 'Why',
        items: [...why(status(), context.now()), ...whereabouts()],
      }),
      'GET /v1/conditions': () => dates.addTo(presentConditions(view(), status())),
      'GET /v1/controllers': () => ({ apiVersion, kind: 'ControllerList', items: runtime.items }),
    },
  }
}

/** Feeds the supervisor's watchdog while the event loop runs, so that a hung agent is restarted. */
function watchdog({ agent, notifier, status }: Context): Controller {
  let lastBeat = -1
  const reconcile = (): void => {
    const { phase, waiting } = status()
    const text = waiting[0] === undefined ? phase : `${phase}: ${waiting[0].message}`
    if (agent.heartbeats !== lastBeat) notifier.notify({ watchdog: true, status: text })
    lastBeat = agent.heartbeats
  }
  return { name: 'watchdog', everyMs: notifier.watchdogIntervalMs ?? 10_000, pausesFirst: true, reconcile }
}

function watch({ agent, time, dates }: Context, read: () => StatusResource, response: ServerResponse): void {
  const send = openLines(response)
  let last = ''
  let sentAt = 0
  let cancel: (() => void) | undefined
  const write = (): void => {
    cancel = undefined
    // A watcher that does not read, such as a suspended terminal, later gets only the newest status.
    if (response.writableNeedDrain || response.destroyed) return
    sentAt = time.now()
    const resource = read()
    // Times that merely advance are not a change.
    const content = JSON.stringify(resource, (key, value: unknown) =>
      key === 'now' || key === 'retryAt' ? undefined : value,
    )
    if (content !== last) send(dates.addTo(resource))
    last = content
  }
  const writeSoon = (): void => {
    cancel ??= later(time, Math.max(0, sentAt + watchIntervalMs - time.now()), write)
  }
  write()
  response.on('drain', writeSoon).on('close', agent.watch(writeSoon))
}
