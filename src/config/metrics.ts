import { isIP } from 'node:net'
import type { MusterBlock } from './schema/muster.ts'
import type { Statements } from './statements.ts'

/** Where metrics are served. An empty host is every address. */
export interface MetricsConfig {
  readonly host: string
  readonly port: number
}

/** Reads `muster.metrics`. */
export function readMetrics(
  { metrics }: MusterBlock,
  statements: Statements,
): { readonly metrics?: MetricsConfig } {
  if (metrics?.listen === undefined) return {}
  const [, inBrackets, plain, digits] = /^(?:\[(.+)\]|([\d.]*)):(\d{1,5})$/.exec(metrics.listen) ?? []
  const [host, port] = [inBrackets ?? plain ?? '', Number(digits)]
  if (port >= 1 && port <= 65_535 && (host === '' || isIP(host) !== 0)) return { metrics: { host, port } }
  statements.error(
    'muster.metrics.listen',
    'is not an IP address with a port',
    'Use `:9471` for every address, or `127.0.0.1:9471`.',
  )
  return {}
}
