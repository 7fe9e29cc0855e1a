import type { NodeReport, SupportFiles } from '../../../api/site-resources.ts'
import type { Codec } from '../../../core/model/codec.ts'
import {
  boolean,
  bytes,
  CodecError,
  integer,
  list,
  nullable,
  oneOf,
  pattern,
  struct,
  structWith,
  text,
} from '../../../core/model/codec.ts'
import type { Instant, NodeId, Signature } from '../../../core/model/ids.ts'
import { nodeIdPattern } from '../../../core/model/ids.ts'
import { siteResponseBytesMax } from '../../../core/model/site-ports.ts'
import type { Entry } from '../events/entry.ts'
import { entryCodec, runCodec } from '../events/entry.ts'
import {
  codeCodec,
  lineCodec,
  listMax,
  pathsMax,
  sentenceLengthMax,
  timeCodec,
  wordLengthMax,
} from '../../../api/report-limits.ts'

// The requests and responses of `/muster/site/1`, as CBOR (docs/internals/protocol.md). A response names no node as its author: it
// counts for the node that was asked.

/** The most events that a node hands out: half of what a list shows by default, so that no node can fill it. */
export const sentEntriesMax = 500

/** The longest file of a support bundle, in characters. */
export const supportLengthMax = 100_000

/** The most nodes that pass a request on. */
export const hopsMax = 32

/** A question that another feature answers. */
export type Topic = 'alerts' | 'fleet' | 'ingresses' | 'machine'

/** What one node wants to know of another. */
export interface Question {
  readonly to: NodeId
  /** Random, so that a signed response cannot be replayed. */
  readonly nonce: Uint8Array
  readonly kind: 'report' | 'support' | Topic
  /** With a report: at most `limit` events, and only those after this one if the node has it. */
  readonly events: { readonly limit: number; readonly run: string; readonly sequence: number } | null
}

export interface Request {
  readonly question: Question
  /** How often it was passed on. */
  readonly hops: number
}

export interface Response {
  /** A `ReportBody`, `SupportFiles`, or the answer on a `Topic`. */
  readonly body: Uint8Array
  /** Over question and body; empty if the request was not passed on. */
  readonly signature: Signature
}

export interface ReportBody {
  readonly report: NodeReport
  /** This start of the agent, and both of its clocks. */
  readonly run: string
  readonly now: Instant
  readonly timeMs: number
  readonly entries: readonly Entry[]
  /** Whether the entries directly follow the one in the question. */
  readonly isContinued: boolean
}

const nodeId = pattern(nodeIdPattern, 'a node id')
const word = lineCodec(wordLengthMax)
const sentence = lineCodec(sentenceLengthMax)
const amount: Codec<number> = {
  read: (value, path) => {
    if (typeof value === 'number' && value >= 0 && value <= 2 ** 60) return value
    throw new CodecError(path, 'an amount')
  },
}
const count = integer(0, 1_000_000)

export const requestCodec: Codec<Request> = struct({
  question: struct({
    to: nodeId,
    nonce: bytes(16),
    kind: oneOf('report', 'support', 'alerts', 'fleet', 'ingresses', 'machine'),
    events: nullable(struct({ limit: integer(1, sentEntriesMax), run: text(12), sequence: integer() })),
  }),
  hops: integer(0, hopsMax),
})

export const responseCodec: Codec<Response> = struct({
  body: bytes(siteResponseBytesMax),
  signature: bytes(64),
})

const protection = struct({
  secureBoot: oneOf('on', 'off', 'setup'),
  trustsReplacedKey: boolean,
  hasTpm: boolean,
  isEncrypted: boolean,
  unlockedBy: oneOf('tpm', 'recovery-key', ''),
  sealFault: sentence,
})

const reportFields = {
  ready: boolean,
  phase: word,
  problems: list(
    struct({ type: codeCodec, reason: word, message: sentence, hint: sentence, forMs: integer() }),
    listMax,
  ),
  waiting: list(
    struct({
      for: word,
      have: count,
      need: count,
      missing: list(word, listMax),
      message: sentence,
      forMs: integer(),
    }),
    listMax,
  ),
  usage: nullable(
    struct({
      cpus: count,
      load: amount,
      memoryBytes: amount,
      memoryAvailableBytes: amount,
      diskBytes: amount,
      diskAvailableBytes: amount,
      uptimeSeconds: amount,
    }),
  ),
  paths: list(
    struct({
      to: nodeId,
      kind: oneOf('lan', 'direct', 'relayed', 'broken'),
      relay: word,
      rttMs: nullable(amount),
    }),
    pathsMax,
  ),
  pathCounts: struct({ lan: count, direct: count, relayed: count, broken: count }),
}

export const reportBodyCodec: Codec<ReportBody> = struct({
  report: structWith(reportFields, { protection }),
  run: runCodec,
  now: integer(0, 2 ** 42),
  timeMs: timeCodec,
  entries: list(entryCodec, sentEntriesMax),
  isContinued: boolean,
})

const file = text(supportLengthMax)

export const supportCodec: Codec<SupportFiles> = struct({
  status: file,
  peers: file,
  config: file,
  log: file,
  k3sLog: file,
})
