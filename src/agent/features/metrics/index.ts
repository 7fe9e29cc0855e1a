import { once } from 'node:events'
import { createServer } from 'node:http'
import { errorText } from '../../../errors/index.ts'
import type { NextPass } from '../../runtime/controller.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import type { ClockFeature } from '../clock/index.ts'
import type { EventsFeature } from '../events/index.ts'
import type { MetricsInput } from './catalogue.ts'
import { metricsText } from './exposition.ts'
import { OverlayTotals } from './overlay-totals.ts'
import type { VolumesFeature } from '../volumes/index.ts'

/** The address may not exist yet, as that of the overlay. */
const retryMs = 5_000

/** Anyone who reaches the port may ask. However often they do, the text is built once in this time. */
const reuseMs = 500
const connectionsMax = 16
const idleMs = 10_000

/** Serves `GET /metrics` and nothing else. An address that is not available is retried. */
export function metricsFeature(
  context: Context,
  { clock, k3s }: ClockFeature,
  events: EventsFeature,
  volumes?: VolumesFeature,
): Feature {
  const { config, view, status, time, runtime, logger } = context
  const { host, port } = config.metrics!
  const totals = new OverlayTotals()
  const read = (): MetricsInput => ({
    view: view(),
    status: status(),
    timeMs: time.wallMs(),
    clock: clock.state,
    certificates: k3s.certificates,
    events: events.counts,
    volumes: volumes?.items() ?? [],
    controllers: runtime.items,
    overlay: totals.add(view().overlay),
  })
  let last = { text: '', at: Number.NEGATIVE_INFINITY }
  const server = createServer(
    { requestTimeout: idleMs, connectionsCheckingInterval: idleMs },
    (request, response) => {
      if (request.url?.split('?')[0] !== '/metrics')
        return void response.writeHead(404).end('Metrics are at /metrics.\n')
      if (request.method !== 'GET' && request.method !== 'HEAD')
        return void response.writeHead(405, { allow: 'GET, HEAD' }).end()
      try {
        if (time.now() - last.at >= reuseMs) last = { text: metricsText(read()), at: time.now() }
        response.writeHead(200, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }).end(last.text)
      } catch (error) {
        logger.warn({ reason: 'Metrics' }, `cannot read the metrics: ${errorText(error)}`)
        response.writeHead(500).end()
      }
    },
  )
  server.maxConnections = connectionsMax
  server.timeout = idleMs
  const address = `${host.includes(':') ? `[${host}]` : host}:${port}`
  // A connection that cannot be accepted must not end the agent.
  server.on('error', () => undefined)
  const failure = { reason: 'Metrics', what: `cannot serve metrics at ${address}, retrying` }
  const reconcile = async (): Promise<NextPass> => {
    await once(server.listen(host === '' ? { port } : { host, port }), 'listening')
    logger.info({ reason: 'Metrics' }, `serving metrics at ${address}`)
    return 'done'
  }
  return {
    controllers: [{ name: 'metrics', everyMs: retryMs, failure, reconcile }],
    stop: () => server.close().closeAllConnections(),
  }
}
