import { createServer } from 'node:http'
import type { Logger } from '../../../components/index.ts'
import type { MetricsConfig } from '../../../config/metrics.ts'
import { errorText } from '../../../errors/index.ts'
import type { MetricsInput } from './catalogue.ts'
import { metricsText } from './exposition.ts'
import { OverlayTotals } from './overlay-totals.ts'

/** The address may not exist yet, as that of the overlay. */
const retryMs = 5_000

/** Anyone who reaches the port may ask. However often they do, the text is built once in this time. */
const reuseMs = 500
const connectionsMax = 16
const idleMs = 10_000

/** Serves `GET /metrics` and nothing else, until the returned function is called. An address that is not available is retried. */
export function serveMetrics(
  { host, port }: MetricsConfig,
  read: () => Omit<MetricsInput, 'overlay'>,
  logger: Pick<Logger, 'info' | 'warn'>,
): () => void {
  const totals = new OverlayTotals()
  let last = { text: '', at: Number.NEGATIVE_INFINITY }
  const server = createServer(
    { requestTimeout: idleMs, connectionsCheckingInterval: idleMs },
    (request, response) => {
      if (request.url?.split('?')[0] !== '/metrics')
        return void response.writeHead(404).end('Metrics are at /metrics.\n')
      if (request.method !== 'GET' && request.method !== 'HEAD')
        return void response.writeHead(405, { allow: 'GET, HEAD' }).end()
      try {
        if (performance.now() - last.at >= reuseMs) {
          const input = read()
          last = {
            text: metricsText({ ...input, overlay: totals.add(input.view.overlay) }),
            at: performance.now(),
          }
        }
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
  const listen = (): void => void server.listen(host === '' ? { port } : { host, port })
  let retry: NodeJS.Timeout | undefined
  server.on('listening', () => logger.info({ reason: 'Metrics' }, `serving metrics at ${address}`))
  server.on('error', (error) => {
    if (server.listening) return
    if (retry === undefined)
      logger.warn({ reason: 'Metrics' }, `cannot serve metrics at ${address}, retrying: ${errorText(error)}`)
    retry = setTimeout(listen, retryMs)
  })
  listen()
  return () => {
    clearTimeout(retry)
    server.close().closeAllConnections()
  }
}
