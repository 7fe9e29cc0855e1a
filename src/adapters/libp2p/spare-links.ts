import type { Message } from '../../core/model/message.ts'
import type { PeerRecord } from './peer-book.ts'
import type { PeerLink } from './peer-link.ts'

/** What the core sends to whichever peers are connected. It shows no need for a particular link. */
const chatter: ReadonlySet<Message['kind']> = new Set<Message['kind']>([
  'hello',
  'ping',
  'ack',
  'ping-request',
  'nack',
  'gossip',
  'digest',
  'records-request',
  'plan-announce',
  'statement',
])

/** Notes a message from or to a peer. */
export function noteUse(record: PeerRecord | undefined, { kind }: Message): void {
  if (record !== undefined && !chatter.has(kind)) record.usedAtMs = performance.now()
}

/**
 * Whether this end has no use for a link: the core does not keep it, and it has carried only chatter for `idleMs`. It
 * is closed if the other end agrees, which one without an address report cannot.
 */
export function isIdle(record: PeerRecord, link: PeerLink, idleMs: number): boolean {
  const hasOtherStreams = link.connection.streams.length > 1
  if (record.kept || record.links.length !== 1 || link.report === undefined || hasOtherStreams) return false
  return performance.now() - Math.max(record.usedAtMs, record.sinceMs) >= idleMs
}
