import type { MusterClient } from '../client/client.ts'
import { presentView } from '../site-view/present.ts'
import type { SiteView } from '../site-view/view.ts'
import { isReady } from '../core/model/readiness.ts'

// Every installed machine has a screen, whether or not anyone looks at it. If each followed the site as a dashboard does, all
// nodes would ask all others without a pause. So a screen only glances at the site, and not at a large one.

type Status = Awaited<ReturnType<MusterClient['status']>>

const nodesMax = 20
const eventsMax = 20

/** Pauses between two looks: while all is well and stays the same, and otherwise. */
const pauseMs = { calm: 60_000, moving: 10_000 }

/**
 * Returns a function for each update of a machine's screen. It returns the last view without waiting, and asks for the next one
 * when that is due. Undefined: there is no view that is still true.
 */
export function glanceAt(
  client: Pick<MusterClient, 'site' | 'events'>,
  now: () => number = () => performance.now(),
): (status: Status | undefined) => SiteView | undefined {
  let view: SiteView | undefined
  let last = { state: '', at: Number.NEGATIVE_INFINITY }
  let isAsking = false
  const ask = async (): Promise<SiteView> => {
    const { items: events } = await client.events({ limit: eventsMax })
    return presentView({ site: await client.site(), events, plans: [], backups: [] })
  }
  return (status) => {
    if (status?.plan?.phase !== 'active' || status.members.known > nodesMax) return (view = undefined)
    const state = JSON.stringify([
      status.phase,
      status.members,
      status.plan.generation,
      isReady(status.conditions),
    ])
    const isCalm = state === last.state && view?.tone === 'good'
    if (isAsking || now() - last.at < (isCalm ? pauseMs.calm : pauseMs.moving)) return view
    last = { state, at: now() }
    isAsking = true
    void ask()
      .catch(() => undefined)
      .then((next) => {
        view = next
        isAsking = false
      })
    return view
  }
}
