import { clipped, lineCodec, sentenceLengthMax, timeCodec } from '../../../api/report-limits.ts'
import { statusLimits } from '../../../api/signed-status.ts'
import { type Codec, decodeTree, integer, list, ownState, text } from '../../../core/model/codec.ts'
import { orElse } from '../../../core/model/or-else.ts'
import type { Time } from '../../../system/time.ts'
import { forgiveness } from '../alerts/detector.ts'

/** One look at the site. */
export interface Observation {
  /** A key for each release that runs. */
  readonly releases: readonly string[]
  /** The message of the worst problem. */
  readonly problem: string | undefined
  readonly isUpdating: boolean
}

/** What healthy-time.json holds. */
interface Tally {
  readonly wallMs: number
  readonly badMs: number
  readonly setback: string
  readonly releases: readonly { readonly key: string; readonly healthyMs: number }[]
  /** The pods that have restarted, the ones that were seen last at the end. */
  readonly restarts: readonly { readonly pod: string; readonly count: number }[]
}

const tallyCodec: Codec<Tally> = ownState({
  wallMs: timeCodec,
  badMs: integer(),
  setback: lineCodec(sentenceLengthMax),
  releases: list(ownState({ key: text(1_000), healthyMs: integer() }), statusLimits.releases),
  restarts: list(ownState({ pod: text(1_000), count: integer() }), 100_000),
})

/** A process that was stalled for longer has not watched the site. */
const stepMsMax = 120_000

/** A pod that one look misses may be back at the next. */
const unseenPodsMax = 256

/**
 * Counts how long the site has been healthy with each release. Only time between two healthy looks counts, on the monotonic
 * clock. All counts start again once problems have lasted as long as it takes to raise an alert. This server's own absence is
 * such a problem.
 */
export class HealthyTime {
  readonly #afterMs: number
  readonly #time: Time
  #tally: Tally
  #last: { readonly at: number; readonly isHealthy: boolean } | undefined

  constructor(afterMs: number, time: Time, stored: unknown) {
    this.#afterMs = afterMs
    this.#time = time
    this.#tally = orElse(() => decodeTree(tallyCodec, stored), {
      wallMs: time.wallMs(),
      badMs: 0,
      setback: '',
      releases: [],
      restarts: [],
    })
  }

  get tally(): Tally {
    return this.#tally
  }

  msOf(release: string): number {
    return this.#tally.releases.find(({ key }) => key === release)?.healthyMs ?? 0
  }

  observe({ releases, problem, isUpdating }: Observation): void {
    const [at, wallMs, last] = [this.#time.now(), Math.max(0, Math.round(this.#time.wallMs())), this.#last]
    const stepMs = Math.round(last ? at - last.at : Math.abs(wallMs - this.#tally.wallMs))
    const wasAway = last === undefined || stepMs > stepMsMax
    const isHealthy = problem === undefined && !isUpdating
    if (wasAway) this.#addBadTime(stepMs, 'A server was down.')
    else if (problem !== undefined) this.#addBadTime(stepMs, problem)
    if (isHealthy) this.#addGoodTime(!wasAway && last.isHealthy ? stepMs : 0, releases)
    this.#tally = { ...this.#tally, wallMs }
    this.#last = { at, isHealthy }
  }

  noteRestarts(counts: ReadonlyMap<string, number>): void {
    const { restarts } = this.#tally
    const before = new Map(restarts.map(({ pod, count }) => [pod, count]))
    const seen = [...counts].flatMap(([pod, count]) => (count > 0 ? { pod, count } : []))
    const crashed = seen.find(({ pod, count }) => count > (before.get(pod) ?? 0))
    if (crashed !== undefined) this.reset(clipped(`Pod ${crashed.pod} restarted.`))
    const unseen = restarts.filter(({ pod }) => !counts.has(pod)).slice(-unseenPodsMax)
    this.#tally = { ...this.#tally, restarts: [...unseen, ...seen] }
  }

  reset(setback: string): void {
    if (this.#tally.releases.length > 0) this.#tally = { ...this.#tally, setback, releases: [] }
  }

  #addBadTime(ms: number, problem: string): void {
    this.#tally = { ...this.#tally, badMs: Math.min(this.#afterMs, this.#tally.badMs + ms) }
    if (this.#tally.badMs === this.#afterMs) this.reset(problem)
  }

  #addGoodTime(ms: number, keys: readonly string[]): void {
    const { badMs, releases: before, setback } = this.#tally
    const isKnown = (release: string): boolean => before.some(({ key }) => key === release)
    this.#tally = {
      ...this.#tally,
      badMs: Math.max(0, Math.round(badMs - forgiveness * ms)),
      // An earlier setback does not explain the short time of a new release.
      setback: before.length === 0 || keys.every(isKnown) ? setback : '',
      releases: keys.map((key) => ({ key, healthyMs: isKnown(key) ? this.msOf(key) + ms : 0 })),
    }
  }
}
