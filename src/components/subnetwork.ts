import { createHash } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { tokenPrimitives } from '../adapters/crypto.ts'
import { identityFromSeed } from '../adapters/crypto/identity.ts'
import type { Logger } from '../adapters/log.ts'
import type { Hash } from '../core/model/ids.ts'
import { announced } from '../core/model/level.ts'
import type { MemberRecord } from '../core/model/member.ts'
import type { Network, NetworkEvent } from '../core/ports.ts'
import { utf8 } from '../core/token/primitives.ts'
import { errorText } from '../errors/index.ts'
import { readIfThere, writeDurably } from '../system/files.ts'
import { aborted } from '../system/time.ts'

// Kairos' `p2p.network_id` splits the machines of one token into clusters that never meet (docs/internals/decisions/0032). The id is
// mixed into the keys of links. Releases before 0.3.0 ignore it, so their clusters use the plain keys, forever.

/** In the state directory: the id that is in effect. Empty: this node has found a cluster that ignores it. */
const fileName = 'network-id'

/** How long a new machine with an id looks for a cluster that ignores it, before it may bootstrap one. */
const listenMs = 10_000

/** What `openSubnetwork` needs. */
export interface SubnetworkInit {
  /** From the configuration; undefined: the default. */
  readonly configured: string | undefined
  readonly networkId: Hash
  readonly stateDirectory: string
  readonly hasPlan: boolean
  /** Makes a second network with the plain keys, on any free port. */
  readonly createScout: (identitySeed: Uint8Array) => Promise<Network>
  readonly logger: Logger
}

/** The part of a token's network to which this start of the agent belongs. */
export interface Subnetwork {
  /** The secret from which the keys of links are derived. */
  linkSecret(secret: Uint8Array): Uint8Array
  /** A digest of the configured id, if this node's cluster ignores it. */
  readonly ignored: string | undefined
  /** How long bootstrap must wait. */
  readonly listenMs: number
  /** Whether an event is about a scout that this node has nothing to tell, and must not count as a machine. */
  isOfScout(event: NetworkEvent): boolean
  /** On a new machine with an id: looks for a cluster that ignores it, and restarts the agent to join one. Never rejects. */
  readonly search?: (until: AbortSignal, restart: () => void) => Promise<void>
}

/** Decides which id is in effect. A node with a plan keeps the one with which it joined. */
export async function openSubnetwork(init: SubnetworkInit): Promise<Subnetwork> {
  const { configured = '', hasPlan, logger } = init
  const path = join(init.stateDirectory, fileName)
  const stored = await readIfThere(path)
  const id = hasPlan || stored === '' ? (stored ?? '') : configured
  if (id !== (stored ?? '')) await (id === '' ? rm(path) : writeDurably(path, id, 0o600))
  if (id !== configured) {
    const cluster = id === '' ? 'uses no network id' : `has the network id ${id}`
    logger.warn(
      { reason: 'NetworkIdIgnored' },
      `p2p.network_id has no effect: this node's cluster ${cluster}`,
    )
  }
  const digest = createHash('sha256').update(configured).digest('hex').slice(0, 16)
  const ignored = id === '' && configured !== '' ? digest : undefined
  const isScouting = id !== '' && !hasPlan
  // All scouts of a token share one identity, so that a cluster can tell them from machines.
  const seed = createHash('sha256').update(`muster/scout/1 ${init.networkId}`).digest()
  const scoutId = identityFromSeed(seed).nodeId
  const isOurs = ({ facts, specKeys }: MemberRecord): boolean =>
    announced(facts.version).level < 3 || specKeys['network'] === digest
  const search = async (until: AbortSignal, restart: () => void): Promise<void> => {
    const reason = 'NetworkIdIgnored'
    try {
      await scout(await init.createScout(seed), isOurs, until)
      if (until.aborted) return
      logger.info({ reason }, 'an existing cluster ignores p2p.network_id: restarting to join it')
      await writeDurably(path, '', 0o600)
      restart()
    } catch (error) {
      logger.warn({ reason }, `cannot look for an older cluster: ${errorText(error)}`)
    }
  }
  return {
    linkSecret: (secret) => subnetworkSecret(secret, id),
    ignored,
    listenMs: isScouting ? listenMs : 0,
    isOfScout: (event) =>
      (event.kind === 'message' ? event.from : 'peer' in event && event.peer) === scoutId &&
      (ignored === undefined || !hasPlan),
    ...(isScouting && { search }),
  }
}

/** The secret from which the links of a network id are derived. An empty id has the plain one. */
export function subnetworkSecret(secret: Uint8Array, id: string): Uint8Array {
  if (id === '') return secret
  return tokenPrimitives.hkdf(
    secret,
    utf8('muster/network-id/1'),
    createHash('sha256').update(id).digest(),
    32,
  )
}

/** Resolves when a peer on this network shows a matching record, or the signal aborts. */
async function scout(
  network: Network,
  matches: (record: MemberRecord) => boolean,
  until: AbortSignal,
): Promise<void> {
  const found = Promise.withResolvers<void>()
  try {
    await network.start((event) => {
      if (event.kind === 'peer-up') network.send(event.peer, { kind: 'records-request', ids: [event.peer] })
      if (event.kind !== 'message') return
      const { message, from } = event
      const records =
        message.kind === 'hello' ? [message.record] : message.kind === 'gossip' ? message.records : []
      if (records.some(({ record }) => record.nodeId === from && matches(record))) found.resolve()
    })
    await Promise.race([found.promise, aborted(until)])
  } finally {
    await network.stop()
  }
}
