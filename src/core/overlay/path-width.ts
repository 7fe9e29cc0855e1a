import type { Instant } from '../model/ids.ts'

/** Every path carries a frame with such a packet: IPv4 promises 576 bytes. */
export const widthMin = 480
/** The size in use is probed again after this time, while large packets are sent. */
const trustMs = 4_000
/** A narrow path is probed for larger sizes after this time. */
const retryMs = 60_000
/** Probes of the size in use, in each round. If all are lost although smaller ones are answered, it is not by chance. */
const [firstProbes, secondProbes] = [2, 4]
/** Each size that is tried is so much of the previous one. */
const stepRatio = 0.96

/**
 * Path MTU discovery without ICMP, which many tunnels do not send. Padded greetings are sent while large packets are, and
 * the peer says which arrived.
 *
 * ```
 *          large packets sent              lost                          lost again
 *  proved ───────────────────▶ this size ───────▶ this and all smaller ─────────────▶ the largest that arrived
 *     ▲─────────── answered ───────┴───────────────────────┘
 * ```
 */
export class PathWidth {
  #limit = Infinity
  #provenAt: Instant = -Infinity
  #usedAt: Instant = -Infinity
  #retryAt: Instant = Infinity
  /** Rounds in which the size in use was not answered. */
  #missed = 0
  /** The largest probe of this round that was answered. */
  #largest = 0

  /** The largest packet that passes; infinite if all of the device's do. */
  get limit(): number {
    return this.#limit
  }

  /** A packet larger than `widthMin` was sent. */
  used(now: Instant): void {
    this.#usedAt = now
  }

  /** A greeting of this size has arrived. @param fullBytes the largest packet of the devices */
  answered(bytes: number, fullBytes: number, now: Instant): void {
    this.#largest = Math.max(this.#largest, bytes)
    if (bytes >= Math.min(this.#limit, fullBytes)) this.#proved(bytes >= fullBytes ? Infinity : bytes, now)
  }

  /** The sizes to probe now, after one greeting without padding. Ask every two seconds. */
  probes(fullBytes: number, now: Instant): readonly number[] {
    const largest = this.#largest
    this.#largest = 0
    const size = Math.min(this.#limit, fullBytes)
    // If not even the small greeting was answered, the path is not narrow but down.
    if (this.#missed === 1 && largest > 0) {
      this.#missed = 2
      return [...repeated(size, secondProbes), ...sizesFrom(fullBytes).filter((one) => one < size)]
    }
    if (this.#missed === 2 && largest >= widthMin) {
      this.#proved(largest, now)
      // The next larger probe may have been lost by chance.
      this.#retryAt = now
    }
    this.#missed = 0
    if (this.#usedAt <= this.#provenAt || now - this.#provenAt < trustMs) return []
    this.#missed = 1
    if (now < this.#retryAt) return repeated(size, firstProbes)
    this.#retryAt = now + retryMs
    return [...repeated(size, firstProbes), ...sizesFrom(fullBytes).filter((one) => one > size)]
  }

  #proved(limit: number, now: Instant): void {
    this.#limit = limit
    this.#provenAt = now
    this.#missed = 0
  }
}

function repeated(size: number, count: number): readonly number[] {
  return Array.from({ length: count }, () => size)
}

/** The largest comes first, because a full queue drops the last. */
function sizesFrom(fullBytes: number): readonly number[] {
  const sizes: number[] = []
  for (let size = fullBytes; size > widthMin; size = Math.floor(size * stepRatio)) sizes.push(size)
  return [...sizes, widthMin]
}
