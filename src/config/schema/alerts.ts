import { z } from 'zod'
import { duration, oneOf, text } from './fields.ts'

export type AlertFormat =
  | 'json'
  | 'ntfy'
  | 'slack'
  | 'teams'
  | 'telegram'
  | 'gotify'
  | 'text'
  | 'alertmanager'

export interface AlertsBlock {
  webhook_url?: string | undefined
  format?: AlertFormat | undefined
  after?: string | undefined
  heartbeat_url?: string | undefined
  heartbeat_interval?: string | undefined
}

export const alertDefaults = { afterMs: 300_000, heartbeatMs: 300_000 } as const

/** Schema of the block `muster.alerts:`. */
export const alertsSchema: z.ZodType<AlertsBlock | undefined> = z
  .strictObject({
    webhook_url: text('Gets a POST when something needs a person, and when that ends. It is a secret.'),
    format: oneOf(
      ['json', 'ntfy', 'slack', 'teams', 'telegram', 'gotify', 'text', 'alertmanager'],
      'What the webhook expects. Default: what its URL suggests, or else `json`.',
    ),
    after: duration('How long a problem must last before it is reported.', alertDefaults.afterMs),
    heartbeat_url: text('Gets a GET regularly, so that its receiver notices a dead site. It is a secret.'),
    heartbeat_interval: duration('The time between two heartbeats.', alertDefaults.heartbeatMs),
  })
  .optional()
  .describe('Alerts and a heartbeat, which need neither quorum nor Kubernetes.')
