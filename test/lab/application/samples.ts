/** What the client saw in one second. */
export interface Sample {
  /** Milliseconds since 1970. It is also the number of this second's order. */
  readonly at: number
  /** Whether `web` served its page. */
  readonly page: boolean
  /** Whether `web` served a request for which it resolves a name. */
  readonly dns: boolean
  /** The volumes on which the order was acknowledged. */
  readonly volumes: readonly string[]
  readonly hosts: Readonly<Record<string, HostSample>>
}

export interface HostSample {
  /** Whether its agent reports ready. */
  readonly ready: boolean
  /** Whether its pod of the DaemonSet `resolver` answers. */
  readonly pod: boolean
  /** Whether that pod resolves a name. */
  readonly dns: boolean
}

/** Seconds for which each part of the shop was down. */
export type Outages = Readonly<Record<'page' | 'dns' | 'orders', number>>

/** While one of two replicas is dead, half of the requests succeed. So only this many in a row end an outage. */
export const steadySamples = 8

export function outagesOf(samples: readonly Sample[]): Outages {
  return {
    page: secondsDown(samples.map(({ page }) => page)),
    dns: secondsDown(samples.map(({ dns }) => dns)),
    orders: secondsDown(samples.map(({ volumes }) => volumes.length > 0)),
  }
}

/** The sum of all outages, each from its first failure to its last. */
function secondsDown(successes: readonly boolean[]): number {
  const failures = successes.flatMap((success, second) => (success ? [] : [second]))
  const gaps = failures.map((second, position) => second - (failures[position - 1] ?? -Infinity))
  return gaps.reduce((sum, gap) => sum + (gap > steadySamples ? 1 : gap), 0)
}

/** The hosts that reported ready for a minute in which their pods resolved no name, with its start and what failed. */
export function falselyReady(samples: readonly Sample[]): readonly string[] {
  const starts = new Map<string, number>()
  const found = new Set<string>()
  for (const { at, hosts } of samples) {
    for (const [host, { ready, pod, dns }] of Object.entries(hosts)) {
      const start = starts.get(host) ?? at
      if (!ready || dns) starts.delete(host)
      else if (at - start < 60_000) starts.set(host, start)
      else
        found.add(
          `${host} from ${new Date(start).toISOString()} (${pod ? 'lookups fail' : 'no pod answers'})`,
        )
    }
  }
  return [...found]
}

/** The orders that were acknowledged on a volume, and are not in its file. */
export function lostOrders(samples: readonly Sample[], volume: string, file: string): readonly number[] {
  const kept = new Set(file.split('\n'))
  return samples.flatMap(({ at, volumes }) => (volumes.includes(volume) && !kept.has(`${at}`) ? [at] : []))
}
