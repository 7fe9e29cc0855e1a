import type { AlertItem } from '../../../api/alert-resources.ts'
import { type Codec, integer, list, nullable, oneOf, struct } from '../../../core/model/codec.ts'
import {
  codeCodec,
  lineCodec,
  sentenceLengthMax,
  timeCodec,
  wordLengthMax,
} from '../../../api/report-limits.ts'

// What alerting nodes tell each other. Each also keeps the alerts in alerts.json.

export const alertsMax = 128

export interface Problem extends Pick<
  AlertItem,
  'id' | 'name' | 'reason' | 'severity' | 'node' | 'message' | 'hint'
> {
  /** Empty for the whole site. */
  readonly nodeId: string
}

/** The latest occurrence of a problem. */
export interface Alert extends Problem {
  readonly sequence: number
  /** The last sequence number that the receiver has accepted. */
  readonly delivered: number
  /** Milliseconds since 1970. */
  readonly startMs: number
  readonly endMs: number | null
  /** How often in a row it has come back soon after its end. */
  readonly flaps: number
  /** The node that raised it without reaching a majority; otherwise empty. */
  readonly minority: string
}

/** A node's last attempt to reach one URL. Its times are on that node's monotonic clock. */
export interface Attempt {
  readonly at: number
  /** No node tries before this. */
  readonly nextAt: number
  /** When this node last failed. */
  readonly failedAt: number | null
  /** In a row, of all nodes together. */
  readonly failures: number
  readonly fault: string
}

export interface AlertState {
  readonly now: number
  /** Since when, on its wall clock, the others can leave the work to this node; null: they cannot. */
  readonly activeSinceMs: number | null
  /** The same for how long it has reached a majority of the voters. */
  readonly majoritySinceMs: number | null
  readonly alerts: readonly Alert[]
  readonly webhook: Attempt | null
  readonly heartbeat: Attempt | null
}

const word = lineCodec(wordLengthMax)
const sentence = lineCodec(sentenceLengthMax)

export const alertsCodec: Codec<readonly Alert[]> = list(
  struct({
    id: lineCodec(2 * wordLengthMax),
    name: codeCodec,
    reason: word,
    severity: oneOf('critical', 'warning'),
    nodeId: word,
    node: word,
    message: sentence,
    hint: sentence,
    sequence: integer(),
    delivered: integer(),
    startMs: timeCodec,
    endMs: nullable(timeCodec),
    flaps: integer(),
    minority: word,
  }),
  alertsMax,
)

const attempt = nullable(
  struct({
    at: integer(),
    nextAt: integer(),
    failedAt: nullable(integer()),
    failures: integer(),
    fault: sentence,
  }),
)

export const alertStateCodec: Codec<AlertState> = struct({
  now: integer(),
  activeSinceMs: nullable(timeCodec),
  majoritySinceMs: nullable(timeCodec),
  alerts: alertsCodec,
  webhook: attempt,
  heartbeat: attempt,
})
