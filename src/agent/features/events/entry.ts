import type { Codec } from '../../../core/model/codec.ts'
import { dictionary, integer, pattern, struct } from '../../../core/model/codec.ts'
import type { Instant, NodeId } from '../../../core/model/ids.ts'
import { codeCodec, lineCodec, sentenceLengthMax, timeCodec } from '../../../api/report-limits.ts'
import type { EventCode } from './catalogue.ts'
import { kindOf } from './catalogue.ts'

/** What happened, before it has a place in a journal. */
export interface EventDraft {
  readonly code: EventCode
  /** A sentence or, unless the scope is `cluster`, what follows the name of the node. */
  readonly text: string
  readonly subject?: NodeId | undefined
  readonly fields?: Readonly<Record<string, string>>
  /** When it happened; left out: now. */
  readonly at?: Instant
  /** Of the plan or request that it follows from. */
  readonly key?: string
  /** For a difference between plans: the generation of the earlier one. */
  readonly base?: number
}

/** One event as its node stores and sends it. */
export interface Entry {
  /** Names the start of the agent that recorded it. */
  readonly run: string
  /** From 1, and continued across starts. */
  readonly sequence: number
  /** On the monotonic clock of that start. */
  readonly at: Instant
  /** The same moment by the node's wall clock, in milliseconds since 1970. */
  readonly timeMs: number
  readonly generation: number
  readonly code: string
  readonly text: string
  readonly subject: NodeId | ''
  readonly fields: Readonly<Record<string, string>>
  readonly key: string
  /** `noBase` unless it is a difference between plans. */
  readonly base: number
}

export const noBase = -2
export const fieldLengthMax = 300
const fieldsMax = 6

export const runCodec: Codec<string> = pattern(/^[0-9a-f]{12}$/, 'a start')
const fieldsCodec = dictionary(lineCodec(fieldLengthMax), fieldsMax)

export const entryCodec: Codec<Entry> = struct({
  run: runCodec,
  sequence: integer(1),
  at: integer(0, 2 ** 42),
  timeMs: timeCodec,
  generation: integer(-1),
  code: codeCodec,
  text: lineCodec(sentenceLengthMax),
  subject: pattern(/^([1-9A-HJ-NP-Za-km-z]{32,64})?$/, 'a node id'),
  fields: {
    read: (value, path) => {
      const fields = fieldsCodec.read(value, path)
      for (const name of Object.keys(fields)) codeCodec.read(name, path)
      return fields
    },
  },
  key: pattern(/^[0-9a-f]{0,16}$/, 'a key'),
  base: integer(noBase),
})

/** The sentence of an event that these nodes have recorded. */
export function messageOf({ code, text }: Pick<Entry, 'code' | 'text'>, names: string): string {
  if (kindOf(code).scope === 'cluster') return text
  return text.startsWith(':') ? `${names}${text}` : `${names} ${text}`
}
