import type { PeerId } from '@libp2p/interface'
import { MemoryDatastore } from 'datastore-core/memory'
import { Key } from 'interface-datastore/key'
import { membersMax } from '../../core/model/limits.ts'

/** Prefix of the names in libp2p's peer store. */
const peersPrefix = '/peers/'

/** Entries of one kind, the least recently used first. */
interface Partition {
  readonly names: Set<string>
  /** Limit for a name and its value together. A member chooses both. */
  readonly entryBytesMax: number
}

/**
 * A bounded in-memory store for libp2p: any holder of the token can invent unlimited peers and DHT records. Peers and
 * other entries have separate limits, so that neither displaces the other. When a limit is reached, the least recently
 * used entry is dropped. libp2p tolerates that, except for its entry about this node, which always stays.
 */
export class BoundedDatastore extends MemoryDatastore {
  readonly #self: string
  /** An identify message has up to 8 KiB, and addresses of the last hour are added to it. */
  readonly #peers: Partition = { names: new Set(), entryBytesMax: 16_384 }
  /** A DHT provider record takes 140 bytes. */
  readonly #records: Partition = { names: new Set(), entryBytesMax: 512 }

  constructor(self: PeerId) {
    super()
    this.#self = `${peersPrefix}${self.toCID().toString()}`
  }

  /** Silently ignores what is too large: an error would end what libp2p is doing for others. */
  override put(key: Key, value: Uint8Array): Key {
    const name = key.toString()
    const { names, entryBytesMax } = this.#partitionOf(name)
    if (name.length + value.byteLength > entryBytesMax) return key
    // Keys and values are views, and each would keep a whole block of Node's buffer pool alive.
    void super.put(key, new Uint8Array(value))
    names.delete(name)
    names.add(name)
    if (names.size > membersMax) this.#dropOldest(names)
    return key
  }

  override get(key: Key): Uint8Array | Promise<Uint8Array> {
    const name = key.toString()
    const { names } = this.#partitionOf(name)
    if (names.delete(name)) names.add(name)
    return super.get(key)
  }

  override delete(key: Key): void {
    const name = key.toString()
    this.#partitionOf(name).names.delete(name)
    void super.delete(key)
  }

  #partitionOf(name: string): Partition {
    return name.startsWith(peersPrefix) ? this.#peers : this.#records
  }

  #dropOldest(names: ReadonlySet<string>): void {
    for (const name of names) {
      if (name === this.#self) continue
      // Not normalised, or a name that ends in a slash would never go.
      this.delete(new Key(name, false))
      return
    }
  }
}
