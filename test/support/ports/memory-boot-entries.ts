import { concat } from '../../../src/core/model/bytes.ts'
import { invariant } from '../../../src/core/model/invariant.ts'
import type { BootEntries, EntryFile, TextFile } from '../../../src/os/ports.ts'
import type { WriteLoss, PoweredDevice } from './power.ts'
import { Power } from './power.ts'

const capacityBytes = 2 ** 24

/** Clusters of a file. After an interrupted rename, two names may share them. */
interface Chain {
  bytes: Uint8Array
}

type Names = Map<string, Chain>

type Change =
  | { readonly kind: 'write'; readonly name: string; readonly bytes: Uint8Array }
  | { readonly kind: 'rename'; readonly from: string; readonly to: string }
  | { readonly kind: 'remove'; readonly name: string }

export interface MemoryBootEntriesInit {
  readonly power?: Power
  /** Files from before a power loss. Names with the same array share their clusters. */
  readonly content?: ReadonlyMap<string, Uint8Array>
}

/**
 * Fake of port `BootEntries` that behaves like FAT: unsynced changes may be lost, in any order; a rename may leave both
 * names; and removing one of two names that share clusters destroys the other.
 */
export class MemoryBootEntries implements BootEntries, PoweredDevice {
  readonly #power: Power
  #durable: Names
  #current: Names
  #pending: Change[] = []

  constructor({ power = new Power(), content = new Map() }: MemoryBootEntriesInit = {}) {
    this.#power = power
    const chains = new Map<Uint8Array, Chain>()
    this.#durable = new Map(
      [...content].map(([name, bytes]) => {
        const chain = chains.get(bytes) ?? { bytes }
        chains.set(bytes, chain)
        return [name, chain]
      }),
    )
    this.#current = new Map(this.#durable)
    power.connect(this)
  }

  /** Files that survive a power loss. */
  get content(): ReadonlyMap<string, Uint8Array> {
    return new Map([...this.#durable].map(([name, { bytes }]) => [name, bytes]))
  }

  async list(): Promise<readonly EntryFile[]> {
    this.#power.check()
    return [...this.#current].map(([name, { bytes }]) => ({ name, bytes: bytes.byteLength }))
  }

  async freeBytes(): Promise<number> {
    this.#power.check()
    const used = new Set(this.#current.values())
    return capacityBytes - [...used].reduce((sum, { bytes }) => sum + bytes.byteLength, 0)
  }

  async read(name: string, bytesMax = Number.MAX_SAFE_INTEGER, offset = 0): Promise<Uint8Array> {
    this.#power.check()
    const chain = this.#current.get(name)
    invariant(chain !== undefined, `there is a file ${name}`)
    return chain.bytes.subarray(offset, offset + bytesMax)
  }

  async write(name: string, content: AsyncIterable<Uint8Array>): Promise<void> {
    this.#power.check()
    let bytes = new Uint8Array(0)
    for await (const part of content) {
      bytes = concat(bytes, part)
      if (part.byteLength > (await this.freeBytes())) throw new Error('the ESP is full')
      this.#do({ kind: 'write', name, bytes })
    }
  }

  async rename(from: string, to: string): Promise<void> {
    this.#power.check()
    invariant(this.#current.has(from) && !this.#current.has(to), `${from} can become ${to}`)
    this.#do({ kind: 'rename', from, to })
  }

  async remove(name: string): Promise<void> {
    this.#power.check()
    invariant(this.#current.has(name), `there is a file ${name}`)
    this.#do({ kind: 'remove', name })
  }

  async sync(): Promise<void> {
    this.#power.check()
    this.#power.tick()
    for (const change of this.#pending) apply(this.#durable, change)
    this.#pending = []
    this.#current = new Map(this.#durable)
  }

  lose(loss: WriteLoss): void {
    for (const [index, change] of this.#pending.entries()) {
      const isLast = index === this.#pending.length - 1
      if (loss === 'lost' || (loss === 'last-only' && !isLast && change.kind === 'write')) continue
      if (loss === 'kept') apply(this.#durable, change)
      else applyTorn(this.#durable, this.#current, change, loss)
    }
    this.#pending = []
    this.#current = new Map(this.#durable)
  }

  #do(change: Change): void {
    this.#pending.push(change)
    apply(this.#current, change)
    this.#power.tick()
  }
}

/** Fake of port `TextFile`. Like a journalled file system, it replaces a file completely or not at all. */
export class MemoryTextFile implements TextFile {
  text: string | undefined
  readonly #power: Power

  constructor(text?: string, power: Power = new Power()) {
    this.text = text
    this.#power = power
  }

  async load(): Promise<string | undefined> {
    this.#power.check()
    return this.text
  }

  async save(text: string): Promise<void> {
    this.#power.check()
    // Two operations, so that the power can fail before and after the change.
    this.#power.tick()
    this.text = text
    this.#power.tick()
  }
}

function apply(names: Names, change: Change): void {
  switch (change.kind) {
    case 'write':
      names.set(change.name, { bytes: new Uint8Array(change.bytes) })
      break
    case 'rename': {
      const chain = names.get(change.from)
      if (chain === undefined) break
      names.set(change.to, chain)
      names.delete(change.from)
      break
    }
    case 'remove': {
      const chain = names.get(change.name)
      names.delete(change.name)
      // The clusters are free now. Another name that shares them reads whatever is written there next.
      if (chain !== undefined) chain.bytes = new Uint8Array(chain.bytes.byteLength)
      break
    }
  }
}

function applyTorn(names: Names, current: Names, change: Change, loss: WriteLoss): void {
  if (change.kind === 'write') {
    const half = new Uint8Array(change.bytes)
    half.fill(0, Math.ceil(half.byteLength / 2))
    // The name may exist before its bytes: FAT writes directory and data in any order.
    apply(names, {
      ...change,
      bytes: loss === 'first-half' ? half.subarray(0, Math.ceil(half.byteLength / 2)) : half,
    })
    return
  }
  if (change.kind === 'remove') {
    apply(names, change)
    return
  }
  // Writes are reordered: the renamed file may never have been written under its old name.
  const chain = names.get(change.from) ?? torn(current.get(change.to))
  if (chain === undefined) return
  if (loss === 'both-names') names.set(change.to, chain)
  else if (loss === 'empty-name') names.set(change.to, { bytes: new Uint8Array(0) })
  else {
    names.delete(change.from)
    names.set(
      loss === 'short-name' && change.to.toLowerCase().endsWith('.efi') ? 'MUSTER~1.EFI' : change.to,
      chain,
    )
  }
}

function torn(chain: Chain | undefined): Chain | undefined {
  return chain === undefined
    ? undefined
    : { bytes: new Uint8Array(chain.bytes).fill(0, Math.ceil(chain.bytes.byteLength / 2)) }
}
