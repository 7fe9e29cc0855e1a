import type { AlertsConfig } from '../../../config/alerts.ts'
import { formatAge } from '../../../core/status/phrases.ts'
import { isFiring, isMissed, itemOf } from './log.ts'
import type { Alert } from './wire.ts'

export interface Notification {
  readonly site: string
  /** Tells sites of one name apart. */
  readonly siteId: string
  readonly alerts: readonly Alert[]
  readonly nowMs: number
  /** How far the receiver's clock is ahead. */
  readonly skewMs: number
}

export interface Payload {
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

export const testAlertName = 'Test'

/** A smaller difference between the clocks is not corrected. */
export const skewMsMax = 60_000

/** Discord takes 2000 characters, Slack 4000, Telegram 4096, and ntfy 4096 bytes. The title needs room too. */
const textBytesMax = 1_700
const slackLengthMax = 2_000

/** Alertmanager ends an alert at this time, which must not happen merely because the site has fallen silent. */
const leaseMs = 30 * 86_400_000

/** It notifies only of what fires for longer than its `group_interval`, by default five minutes. */
const noticeMs = 360_000

export const formats: Readonly<Record<AlertsConfig['format'], (notification: Notification) => Payload>> = {
  json: (notification) => {
    const { site, siteId, alerts } = notification
    return json({
      site,
      siteId,
      title: titleOf(notification),
      message: textOf(alerts),
      alerts: alerts.map(itemOf),
    })
  },
  ntfy: (notification) => {
    const firing = notification.alerts.filter(isFiring)
    return {
      headers: {
        'content-type': 'text/plain; charset=utf-8',
        'x-title': `=?UTF-8?B?${Buffer.from(titleOf(notification)).toString('base64')}?=`,
        'x-priority': isCritical(notification) ? 'high' : 'default',
        'x-tags': firing.length > 0 ? 'warning' : 'white_check_mark',
      },
      body: textOf(notification.alerts),
    }
  },
  slack: (notification) => {
    // Mattermost and Discord take this format too.
    const text = withoutMentions(messageOf(notification))
      .replaceAll('&', '&amp;')
      .replaceAll('<', '&lt;')
      .replaceAll('>', '&gt;')
    // Escaping makes it longer, and a receiver that refuses a message would refuse it forever.
    const fitting =
      text.length <= slackLengthMax
        ? text
        : `${text
            .slice(0, slackLengthMax - 1)
            .replace(/&\w*$/, '')
            .toWellFormed()}…`
    return json({ text: fitting, mrkdwn: false, unfurl_links: false, unfurl_media: false })
  },
  // A workflow accepts any body, and fails later unless it finds a card. A run of text, unlike a block, has no markup.
  teams: (notification) => {
    const body = messageOf(notification)
      .split(/\n+/)
      .map((text, at) => ({
        type: 'RichTextBlock',
        inlines: [{ type: 'TextRun', text, weight: at === 0 ? 'Bolder' : 'Default' }],
      }))
    const content = { type: 'AdaptiveCard', version: '1.2', body, msteams: { width: 'Full' } }
    const card = { contentType: 'application/vnd.microsoft.card.adaptive', contentUrl: null, content }
    return json({ type: 'message', attachments: [card] })
  },
  // The chat is in the URL.
  telegram: (notification) => ({
    headers: { 'content-type': 'application/x-www-form-urlencoded' },
    body: new URLSearchParams({
      text: withoutMentions(messageOf(notification)),
      link_preview_options: JSON.stringify({ is_disabled: true }),
    }).toString(),
  }),
  // Its app makes a sound from priority 4 on, and pops up from 8 on.
  gotify: (notification) =>
    json({
      title: titleOf(notification),
      message: textOf(notification.alerts),
      priority: isCritical(notification) ? 8 : 5,
    }),
  // Google Chat refuses any other field, and has its mentions and links in angle brackets.
  text: (notification) => json({ text: withoutMentions(messageOf(notification)).replaceAll('<', '<\u200B') }),
  alertmanager: ({ site, siteId, alerts, nowMs, skewMs }) =>
    json(
      alerts.flatMap((alert) =>
        endsOf(alert, nowMs).map((endMs) => {
          const { name, severity, reason, node, message, hint, startMs } = alert
          return {
            // Labels are its identity, so they have only what the id has.
            labels: {
              alertname: name,
              severity,
              site,
              site_id: siteId,
              ...(node === '' ? { reason } : { node }),
            },
            annotations: { summary: isMissed(alert) ? paragraphOf(alert) : message, description: hint },
            startsAt: new Date(Math.min(startMs, nowMs, endMs) + skewMs).toISOString(),
            endsAt: new Date(endMs + skewMs).toISOString(),
          }
        }),
      ),
    ),
}

/** Of two ends in the future, Alertmanager keeps the later. So a notice first ends what it may have taken without our knowing. */
function endsOf(alert: Alert, nowMs: number): readonly number[] {
  if (alert.endMs === null) return [nowMs + (alert.name === testAlertName ? noticeMs : leaseMs)]
  return [Math.min(alert.endMs, nowMs - skewMsMax), ...(isMissed(alert) ? [nowMs + noticeMs] : [])]
}

function json(value: object): Payload {
  return { headers: { 'content-type': 'application/json' }, body: JSON.stringify(value) }
}

function isCritical({ alerts }: Notification): boolean {
  return alerts.some((alert) => isFiring(alert) && alert.severity === 'critical')
}

function messageOf(notification: Notification): string {
  return `${titleOf(notification)}\n${textOf(notification.alerts)}`
}

/** A chat would find mentions and Markdown's links in any text. */
function withoutMentions(text: string): string {
  return text.replaceAll(/(?<!\w)@|\](?=\()/g, '$&\u200B')
}

function subjectOf({ name, node }: Alert): string {
  return node === '' ? name : `${name} (${node})`
}

function titleOf({ site, alerts: [first, ...more] }: Notification): string {
  const others = more.length > 0 ? `, and ${more.length} more` : ''
  return `${site}: ${isFiring(first!) ? '' : 'Resolved: '}${subjectOf(first!)}${others}`
}

function paragraphOf(alert: Alert): string {
  const { startMs, endMs, message, hint, flaps } = alert
  const start = `${new Date(startMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`
  if (endMs === null)
    return `${subjectOf(alert)}${flaps > 0 ? ' again,' : ''} since ${start}: ${message}\n${hint}`
  const end = `${subjectOf(alert)} is resolved after ${formatAge(endMs - startMs)}.`
  return isMissed(alert) ? `${end} It began at ${start}, and could not be reported then: ${message}` : end
}

function textOf(alerts: readonly Alert[]): string {
  let bytes = 0
  const shown = alerts
    .map(paragraphOf)
    .filter((paragraph, at) => (bytes += Buffer.byteLength(paragraph) + 2) <= textBytesMax || at === 0)
  const left = alerts.length - shown.length
  return [...shown, ...(left > 0 ? [`\`muster alerts list\` shows ${left} more.`] : [])].join('\n\n')
}
