import { orElse } from '../core/model/or-else.ts'
import { alertDefaults, type AlertFormat, type AlertsBlock } from './schema/alerts.ts'
import { durationMs } from './schema/fields.ts'
import type { Statements } from './statements.ts'
import { webhookEndpoint, webhookFormat } from './webhooks.ts'

/** The names of the URLs mark them as secrets. */
export interface AlertsConfig {
  readonly webhookUrl: string | undefined
  readonly format: AlertFormat
  readonly afterMs: number
  readonly heartbeatUrl: string | undefined
  readonly heartbeatMs: number
}

/** Reads `muster.alerts`. The result is empty if it has no URL. */
export function readAlerts(
  block: AlertsBlock | undefined,
  statements: Statements,
): { alerts?: AlertsConfig } {
  if (block === undefined) return {}
  const given = urlAt(block, 'webhook_url', statements)
  const heartbeat = urlAt(block, 'heartbeat_url', statements)
  if ((block.webhook_url ?? block.heartbeat_url) === undefined)
    statements.warning('muster.alerts', 'has no effect without `webhook_url` or `heartbeat_url`')
  if ((given ?? heartbeat) === undefined) return {}
  const format = block.format ?? (given ? webhookFormat(given) : 'json')
  const webhook = given && webhookEndpoint(given, format)
  if (webhook?.pathname === '/' && format === 'ntfy')
    statements.error('muster.alerts.webhook_url', 'names no topic', 'Write it as https://ntfy.sh/TOPIC.')
  if (webhook && format === 'telegram' && !webhook.searchParams.get('chat_id')) {
    const key = 'muster.alerts.webhook_url'
    const suggestion = 'Write it as https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT.'
    statements.report.refuse(statements.keyAt(key.split('.')), key, 'names no chat', suggestion)
  }
  const { after, heartbeat_interval: interval } = block
  return {
    alerts: {
      webhookUrl: webhook?.href,
      format,
      afterMs: after === undefined ? alertDefaults.afterMs : durationMs(after),
      heartbeatUrl: heartbeat?.href,
      heartbeatMs: interval === undefined ? alertDefaults.heartbeatMs : durationMs(interval),
    },
  }
}

function urlAt(
  block: AlertsBlock,
  key: 'webhook_url' | 'heartbeat_url',
  statements: Statements,
): URL | undefined {
  const text = block[key]?.replaceAll(/\p{Cf}/gu, '').trim()
  if (text === undefined) return undefined
  // `me:12/34@host` would be port 12 of the host `me`.
  const isAmbiguous = /^https?:\/\/[^./:@]+:\d*[/?][^=]*@/i.test(text)
  const url = /^https?:\/\/[^\s#]+$/i.test(text) && !isAmbiguous ? URL.parse(text) : null
  if (url !== null && orElse(() => decodeURIComponent(`${url.username}:${url.password}`), '')) return url
  statements.error(
    `muster.alerts.${key}`,
    'is not an HTTP or HTTPS URL',
    'Begin it with https://, and percent-encode any of `# / ? %` in a password.',
  )
  return undefined
}
