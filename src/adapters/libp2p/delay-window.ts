/** A transfer keeps moving on a link that other traffic fills. */
const windowBytesMin = 16 * 1_024

/** Fills 300 Mbit/s at a round trip of 50 ms. */
export const windowBytesMax: number = 2 * 1_024 * 1_024

/** Added in each round trip, so that transfers on one link converge to equal shares. */
const fairnessBytes = 1_024

/** The queueing delay to aim for: more on a longer path, which has more jitter. */
const targetMs = (baseMs: number): number => Math.min(25, 5 + baseMs / 5)

/** The base delay is the lowest round trip of the last periods. Each begins by letting the queue run empty. */
const periodMs = 20_000
const periodsKept = 6

/**
 * How much a sender may have in flight. As in LEDBAT (RFC 6817), any delay above the lowest round trip counts as a queue, and
 * the window shrinks until that queue is short. It may be in a router, in a socket, or in the event loop of either agent.
 */
export class DelayWindow {
  #bytes = 2 * windowBytesMin
  /** Refills the empty path gradually: a whole window at once would be a queue. */
  #refillBytes = 0
  #sent = 0
  #acknowledged = 0
  readonly #inFlight: { readonly end: number; readonly queued: number; readonly sentAt: number }[] = []
  #periods: { readonly number: number; lowestMs: number; harmlessBytes: number }[] = []
  #round = { end: 0, lowestMs: Number.POSITIVE_INFINITY, wasFull: false }
  #isStarting = true

  /** How many bytes to send now; 0 until more is acknowledged. */
  allowance(now: number): number {
    const inFlight = this.#sent - this.#acknowledged
    const number = Math.floor(now / periodMs)
    if (number !== this.#periods[0]?.number) {
      if (inFlight > 0) return 0
      const recent = this.#periods.filter((period) => period.number > number - periodsKept)
      this.#periods = [
        { number, lowestMs: Number.POSITIVE_INFINITY, harmlessBytes: windowBytesMin },
        ...recent,
      ]
      this.#refillBytes = this.#floorBytes
    }
    if (inFlight < this.#bytes) return inFlight >= this.#refillBytes ? 0 : Math.ceil(this.#floorBytes / 2)
    this.#round.wasFull = true
    return 0
  }

  noteSent(bytes: number, now: number): void {
    this.#sent += bytes
    this.#inFlight.push({ end: this.#sent, queued: this.#sent - this.#acknowledged, sentAt: now })
  }

  noteAcknowledged(bytes: number, now: number): void {
    this.#acknowledged = Math.min(this.#sent, this.#acknowledged + bytes)
    this.#refillBytes += bytes / 4
    while (this.#inFlight.length > 0 && this.#inFlight[0]!.end <= this.#acknowledged) {
      const { end, queued, sentAt } = this.#inFlight.shift()!
      const period = this.#periods[0]!
      for (const span of [this.#round, period]) span.lowestMs = Math.min(span.lowestMs, now - sentAt)
      const share = Math.min(1, targetMs(period.lowestMs) / (now - sentAt))
      period.harmlessBytes = Math.max(period.harmlessBytes, queued * share)
      if (end > this.#round.end) this.#endRound()
    }
  }

  /** What the path has lately carried within the target delay. Less would spare no link, and cost more processor time. */
  get #floorBytes(): number {
    return Math.max(...this.#periods.slice(0, 2).map((period) => period.harmlessBytes))
  }

  #endRound(): void {
    const { lowestMs, wasFull } = this.#round
    const baseMs = Math.min(...this.#periods.map((period) => period.lowestMs))
    if (lowestMs > baseMs + targetMs(baseMs) / 2) this.#isStarting = false
    // Half of the correction, because its effect shows only a round later.
    const correction = (1 + (baseMs + targetMs(baseMs)) / lowestMs) / 2
    const factor = this.#isStarting ? 1.5 : Math.min(1.5, correction)
    if (wasFull || factor < 1)
      this.#bytes = Math.min(windowBytesMax, Math.max(this.#floorBytes, this.#bytes * factor + fairnessBytes))
    this.#round = { end: this.#sent, lowestMs: Number.POSITIVE_INFINITY, wasFull: false }
  }
}
