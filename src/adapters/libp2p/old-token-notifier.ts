import { membersMax } from '../../core/model/limits.ts'
import { TokenBucket } from '../../core/model/token-bucket.ts'
import { nextBackoffMs } from '../../system/backoff.ts'
import type { BeaconCall } from './beacon.ts'

/**
 * Backoff between dials to one agent session. It is repeated because a dial does not prove that the verdict arrived.
 */
const [waitMinMs, waitMaxMs] = [2_000, 600_000]

/** Limit for these dials: anybody with an old token can invent peers. */
const [dialsPerSecond, dialsBurst] = [2, 32]

/**
 * Dials machines that announce themselves with a rotated token, so that the admission handshake refuses them and says
 * why. They cannot find the cluster themselves, and would wait forever or bootstrap a second one.
 */
export class OldTokenNotifier {
  readonly #dial: (address: string) => Promise<unknown>
  readonly #clock: () => number
  readonly #dials: TokenBucket
  readonly #notified = new Map<string, { readonly atMs: number; readonly waitMs: number }>()

  constructor(dial: (address: string) => Promise<unknown>, clock: () => number) {
    this.#dial = dial
    this.#clock = clock
    this.#dials = new TokenBucket(dialsPerSecond, dialsBurst, clock())
  }

  /** Takes one beacon packet of such a machine. Never rejects. */
  async notify({ peer, session }: Pick<BeaconCall, 'peer' | 'session'>, endpoint: string): Promise<void> {
    const key = `${peer} ${session} ${endpoint}`
    const nowMs = this.#clock()
    const last = this.#notified.get(key)
    if ((last !== undefined && nowMs < last.atMs + last.waitMs) || !this.#dials.take(1, nowMs)) return
    if (this.#notified.size >= membersMax) this.#notified.clear()
    this.#notified.set(key, {
      atMs: nowMs,
      waitMs: last === undefined ? waitMinMs : nextBackoffMs(last.waitMs, waitMaxMs),
    })
    await this.#dial(`${endpoint}/p2p/${peer}`).catch(() => undefined)
  }
}
