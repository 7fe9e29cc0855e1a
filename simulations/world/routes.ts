import type { LinkPath } from '../../src/core/ports.ts'
import type { Plan } from '../plan/plan.ts'

/** The relay that is no machine of the site. */
export const outsideRelay = -1

/** How a link goes. `relay`: the number of the relaying machine, or `outsideRelay`. */
export interface Route {
  readonly path: LinkPath
  readonly relay?: number
}

/** The path that two machines have without a relay, while nothing is wrong; undefined: there is none. */
export function naturalPath({ places = [] }: Plan, a: number, b: number): 'lan' | 'direct' | undefined {
  const [left, right] = [places[a], places[b]]
  if (left?.place === right?.place) return 'lan'
  return left?.isReachable === true || right?.isReachable === true ? 'direct' : undefined
}

/** What routes depend on. */
export interface RouteSources {
  readonly now: () => number
  readonly isHealed: (a: number, b: number) => boolean
  /** Whether a relay has a working link of its own to a machine. */
  readonly serves: (relay: number, index: number) => boolean
}

/** The routes of a site with NATs and relays. */
export class Routes {
  readonly #plan: Plan
  readonly #sources: RouteSources
  readonly #detours: { readonly until: number; readonly isBetween: (a: number, b: number) => boolean }[] = []

  constructor(plan: Plan, sources: RouteSources) {
    this.#plan = plan
    this.#sources = sources
  }

  detour(isBetween: (a: number, b: number) => boolean, until: number): void {
    this.#detours.push({ until, isBetween })
  }

  /** The routes that work now, the best first. */
  between(a: number, b: number): readonly Route[] {
    const { now, isHealed, serves } = this.#sources
    const { places = [], relay } = this.#plan
    const isBarred =
      !isHealed(a, b) &&
      this.#detours.some(({ until, isBetween }) => until > now() && (isBetween(a, b) || isBetween(b, a)))
    const path = isBarred ? undefined : naturalPath(this.#plan, a, b)
    const members = places.flatMap(({ isReachable }, index) =>
      isReachable && index !== a && index !== b && serves(index, a) && serves(index, b) ? index : [],
    )
    const isUp = isHealed(a, b) || relay?.outages.every(({ at, forMs }) => now() < at || now() >= at + forMs)
    return [
      ...(path === undefined ? [] : [{ path }]),
      ...[...members, ...(isUp === true ? [outsideRelay] : [])].map((one): Route => ({
        path: 'relayed',
        relay: one,
      })),
    ]
  }
}
