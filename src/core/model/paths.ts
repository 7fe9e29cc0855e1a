import type { NodeId } from './ids.ts'
import { shortId } from './ids.ts'
import type { MemberRecord } from './member.ts'

// What a node's record shows of its links, under keys of `specKeys`: every release reads these and passes them on. A site
// without NAT or relays shows nothing.

/** Some peers of a node, as short ids, by the path of their link. */
export interface ShownPaths {
  /** Whether any of its links is not `lan`, listed or not. */
  readonly hasRemote: boolean
  readonly lan: readonly string[]
  readonly direct: readonly string[]
  readonly relayed: readonly string[]
}

type Keys = MemberRecord['specKeys']

/** A value of `specKeys` has 256 characters. A few peers in the same place are enough to tie its nodes together. */
const lanMax = 3
const listedMax = 12

const read = new WeakMap<Keys, ShownPaths>()

function shortList(ids: readonly NodeId[], most: number): string {
  return ids.slice(0, most).map(shortId).join()
}

function parseList(text = ''): readonly string[] {
  return text === '' ? [] : text.split(',')
}

/** The value of the key `paths`. Each list is cut short, so the most important ids come first. */
export function writePaths({ hasRemote, lan, direct, relayed }: ShownPaths): string {
  const lists = [shortList(lan, lanMax), shortList(direct, listedMax), shortList(relayed, listedMax)]
  return [hasRemote ? 'remote' : 'local', ...lists].join(' ')
}

export function shownPaths({ specKeys }: Pick<MemberRecord, 'specKeys'>): ShownPaths | undefined {
  const text = specKeys['paths']
  if (text === undefined) return undefined
  if (!read.has(specKeys)) {
    const [kind, lan, direct, relayed] = text.split(' ')
    read.set(specKeys, {
      hasRemote: kind === 'remote',
      lan: parseList(lan),
      direct: parseList(direct),
      relayed: parseList(relayed),
    })
  }
  return read.get(specKeys)
}

/** Whether the operator lets this node be a server or voter outside the place of the others. */
export function mayStretch({ specKeys }: Pick<MemberRecord, 'specKeys'>): boolean {
  return specKeys['stretch'] === 'true'
}

/** These `specKeys`, showing the live peers to which this node gets no link. */
export function withUnreached(specKeys: Keys, peers: readonly NodeId[]): Keys {
  const { unreached: _, ...others } = specKeys
  return peers.length === 0 ? others : { ...others, unreached: shortList(peers, listedMax) }
}

/** Short ids. */
export function shownUnreached({ specKeys }: Pick<MemberRecord, 'specKeys'>): readonly string[] {
  return parseList(specKeys['unreached'])
}

/** Why a dial failed, where that shows a running machine. */
export const dialFailures = { refused: 'connection refused', stalled: 'the handshake timed out' } as const
