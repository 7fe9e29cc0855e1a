import { Receivers } from '../../../src/agent/features/alerts/receivers.ts'
import type { Alert } from '../../../src/agent/features/alerts/wire.ts'
import type { AlertsConfig } from '../../../src/config/alerts.ts'
import { realTime } from '../../../src/system/time.ts'

export const siteName = 'Bäckerei <!channel> 店'

export function receiversAt(url: string, format: AlertsConfig['format'], more = {}): Receivers {
  const init = { site: siteName, siteId: 'a1', time: realTime, proxyEnvironment: {} }
  return new Receivers(
    { webhookUrl: url, heartbeatUrl: url, format, afterMs: 1, heartbeatMs: 1 },
    { ...init, signal: new AbortController().signal, ...more },
  )
}

export function alertOn(node: string, change: Partial<Alert> = {}): Alert {
  return {
    id: `DiskFull/${node}`,
    name: 'DiskFull',
    reason: 'DiskFull',
    severity: 'critical',
    nodeId: node,
    node,
    message: 'Es ist kein Platz übrig.',
    hint: 'Run `muster why`.',
    sequence: 1,
    delivered: 0,
    startMs: Date.now() - 300_000,
    endMs: null,
    flaps: 0,
    minority: '',
    ...change,
  }
}
