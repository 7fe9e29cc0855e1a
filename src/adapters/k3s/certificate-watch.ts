import { X509Certificate } from 'node:crypto'
import type { K3sObservation } from '../../core/k3s/types.ts'
import { readIfThere } from '../../system/files.ts'

const dayMs = 24 * 3_600_000
/** A restart is due from here on. When k3s starts, it renews what ends within 90 days (newer versions: 120). */
const soonMs = 60 * dayMs
/**
 * With less time left than this, a restart skips the rolling schedule. The cutoff is spread over the four weeks before,
 * per certificate: if the node that is next has died, the others must not all restart together.
 */
const lastMs = 7 * dayMs
const spreadMs = 28 * dayMs
/** How long a result is reused. */
const cacheMs = 3_600_000
/** After a start, no restart is due for this long: k3s has renewed what it would, and must not be restarted forever. */
const startLastsMs = dayMs
/** If the wall clock was set by more than this since the start, it was wrong then: k3s may have renewed nothing. */
const clockSetMs = 3_600_000

type CertificatesEnd = K3sObservation['certificatesEnd']

/** Decides when k3s must be restarted to renew its certificates, which are valid for a year. */
export class CertificateWatch {
  #known: { readonly path: string; readonly end: CertificatesEnd; readonly untilMs: number } | undefined
  #startedAtMs = -startLastsMs
  /** At the last start: the wall clock minus the monotonic clock. */
  #startedOffsetMs = 0

  /** Call this when k3s is started. `nowMs` is the monotonic clock. */
  started(wallClock: Date, nowMs: number): void {
    this.#known = undefined
    this.#startedAtMs = nowMs
    this.#startedOffsetMs = wallClock.getTime() - nowMs
  }

  /** @param path a leaf certificate that k3s renews together with all others */
  async end(path: string, wallClock: Date, nowMs: number): Promise<CertificatesEnd> {
    const setByMs = Math.abs(wallClock.getTime() - nowMs - this.#startedOffsetMs)
    if (nowMs < this.#startedAtMs + startLastsMs && setByMs < clockSetMs) return 'later'
    if (this.#known?.path === path && nowMs < this.#known.untilMs) return this.#known.end
    const text = await readIfThere(path)
    const end = text === undefined ? 'later' : endOf(text, wallClock)
    this.#known = { path, end, untilMs: nowMs + cacheMs }
    return end
  }
}

/** `later` also if the file is not a certificate, or if the clock is before its first day: such a clock is wrong. */
function endOf(text: string, wallClock: Date): CertificatesEnd {
  let certificate: X509Certificate
  try {
    certificate = new X509Certificate(text)
  } catch {
    return 'later'
  }
  const { validFromDate, validToDate, fingerprint256 } = certificate
  const leftMs = validToDate.getTime() - wallClock.getTime()
  if (wallClock < validFromDate || leftMs >= soonMs) return 'later'
  const share = Number.parseInt(fingerprint256.replaceAll(':', '').slice(0, 8), 16) / 2 ** 32
  return leftMs < lastMs + share * spreadMs ? 'now' : 'soon'
}
