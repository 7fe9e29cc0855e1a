import { createHash } from 'node:crypto'
import { ftruncateSync } from 'node:fs'
import koffi from 'koffi'
import type { WindowMemory } from '../../core/overlay/replay-window.ts'
import { replayWindowWords } from '../../core/overlay/replay-window.ts'
import { openFile } from '../../system/disposable.ts'
import { libc } from './libc.ts'

// One page for the key, then the sessions. Numbers are those of this machine: the file never leaves it.
const formatVersion = 1
const headerBytes = 4_096
const keyOffset = 64
const keyBytesMax = 256
const nameBytes = 32
const counterBytes = 16
const sessionBytes: number = nameBytes + counterBytes + replayWindowWords * 4
/** Peers, and previous keys of peers. */
const sessionsMax = 8_192
const totalBytes: number = headerBytes + sessionsMax * sessionBytes

// sys/mman.h
const readAndWrite = 3
const shared = 1

/** What must never go back while the keys of a session live: a counter is used once, and accepted once. */
export interface SessionCounters {
  /** One number: the counter of the next frame to send. */
  readonly next: Float64Array
  readonly window: WindowMemory
}

/**
 * The private key of this start, and the counters of all sessions. They can live in a memory-mapped file, so that the
 * next process resumes them immediately, however this one ends, and no peer has to learn a new key. The file must be in
 * a directory that is empty after a boot.
 */
export class SessionMemory {
  readonly #buffer: ArrayBuffer
  /** The form, the floor, the number of sessions so far, and whether one had no room. */
  readonly #header: Float64Array
  readonly #slots = new Map<string, number>()
  readonly #free: number[] = []

  private constructor(buffer: ArrayBuffer) {
    this.#buffer = buffer
    this.#header = new Float64Array(buffer, 0, 4)
    this.#header[0] = formatVersion
    for (let slot = 0; slot < this.#header[2]!; slot++) {
      const name = this.#nameAt(slot).toString('hex')
      if (/^0+$/.test(name)) this.#free.push(slot)
      else this.#slots.set(name, slot)
    }
  }

  /** @param path undefined: the memory ends with the process */
  static open(path?: string): SessionMemory {
    if (path === undefined) return new SessionMemory(new ArrayBuffer(totalBytes))
    const kept = map(path)
    const [keptVersion, , , isFull] = new Float64Array(kept, 0, 4)
    // A session without a place would begin again with a counter that was used.
    if (keptVersion === formatVersion && isFull === 0) return new SessionMemory(kept)
    return new SessionMemory(map(path, true))
  }

  /** The private key of the process before; undefined if there is none. */
  get privateKey(): Buffer | undefined {
    const [size = 0] = new Uint32Array(this.#buffer, keyOffset, 1)
    return size === 0 || size > keyBytesMax ? undefined : Buffer.from(this.#buffer, keyOffset + 4, size)
  }

  set privateKey(key: Uint8Array) {
    Buffer.from(this.#buffer, keyOffset + 4, keyBytesMax).set(key)
    new Uint32Array(this.#buffer, keyOffset, 1)[0] = key.length
  }

  /** Above every counter that a forgotten session has used. */
  get floor(): number {
    return this.#header[1]!
  }

  /** The counters of a session: those of before if it is known. */
  session(name: string): SessionCounters {
    const digest = digestOf(name)
    const key = digest.toString('hex')
    const known = this.#slots.get(key)
    const slot = known ?? this.#free.pop() ?? this.#header[2]!
    if (slot >= sessionsMax) {
      this.#header[3] = 1
      return { next: Float64Array.of(this.floor), window: emptyWindow() }
    }
    const found = this.#at(slot)
    if (known !== undefined) return found
    found.next[0] = this.floor
    this.#header[2] = Math.max(this.#header[2]!, slot + 1)
    this.#nameAt(slot).set(digest)
    this.#slots.set(key, slot)
    return found
  }

  /** Gives up the place of a session that has used counters below `next`. */
  forget(name: string, next: number): void {
    this.#header[1] = Math.max(this.floor, next)
    const key = digestOf(name).toString('hex')
    const slot = this.#slots.get(key)
    if (slot === undefined) return
    this.#slots.delete(key)
    Buffer.from(this.#buffer, headerBytes + slot * sessionBytes, sessionBytes).fill(0)
    this.#free.push(slot)
  }

  #nameAt(slot: number): Buffer {
    return Buffer.from(this.#buffer, headerBytes + slot * sessionBytes, nameBytes)
  }

  #at(slot: number): SessionCounters {
    const start = headerBytes + slot * sessionBytes + nameBytes
    return {
      next: new Float64Array(this.#buffer, start, 1),
      window: {
        next: new Float64Array(this.#buffer, start + 8, 1),
        bitmap: new Uint32Array(this.#buffer, start + counterBytes, replayWindowWords),
      },
    }
  }
}

function emptyWindow(): WindowMemory {
  return { next: new Float64Array(1), bitmap: new Uint32Array(replayWindowWords) }
}

function digestOf(name: string): Buffer {
  return createHash('sha256').update(name).digest()
}

/** Maps a file into memory, for root alone. What is written there is in the file even if the process is killed. */
function map(path: string, isNew = false): ArrayBuffer {
  using descriptor = openFile(path, 'a+', 0o600)
  if (isNew) ftruncateSync(descriptor.fd, 0)
  ftruncateSync(descriptor.fd, totalBytes)
  const address = libc().mmap(0, totalBytes, readAndWrite, shared, descriptor.fd, 0)
  if (address <= 0) throw new Error(`cannot map ${path} into memory`)
  return koffi.view(BigInt(address), totalBytes)
}
