import type { Instant } from '../model/ids.ts'
import type { UdpEndpoint } from './path.ts'
import { isPrivate, isRoutable, isSameEndpoint } from './path.ts'
import { probeEndpointsMax } from './probe.ts'

/** As long as a router keeps an answered mapping. */
const observationLastsMs = 120_000
const observersMax = 16

/** Where a relay or a peer has seen this node's UDP port. */
export interface Observation {
  /** The observer's address. */
  readonly by: string
  readonly endpoint: UdpEndpoint
  readonly at: Instant
}

/** The endpoints of this node beyond its NAT. They are only hints: a path counts after its pong. */
export class OwnEndpoints {
  /** What the router has mapped by UPnP or NAT-PMP. */
  mapped: UdpEndpoint | undefined
  /** The newest first. */
  #observations: readonly Observation[] = []

  /** Returns whether the endpoint is a new one. */
  observed(by: string, endpoint: UdpEndpoint, now: Instant): boolean {
    if (!isRoutable(endpoint.host)) return false
    const isNew = !this.#observations.some((one) => isSameEndpoint(one.endpoint, endpoint))
    const all = [{ by, endpoint, at: now }, ...this.observations(now).filter((one) => one.by !== by)]
    // Neighbours on the LAN must not displace those that see the NAT.
    this.#observations = publicFirst(all).slice(0, observersMax)
    return isNew
  }

  observations(now: Instant): readonly Observation[] {
    return this.#observations.filter(({ at }) => now - at < observationLastsMs)
  }

  /** The most promising first. @param port this node's own, which most routers keep if they can */
  candidates(port: number, now: Instant): readonly UdpEndpoint[] {
    const seen = this.observations(now).map(({ endpoint }) => endpoint)
    const [newest] = seen
    const all = [this.mapped, newest, newest && { host: newest.host, port }, ...seen].flatMap(
      (one) => one ?? [],
    )
    return all
      .filter((one, index) => all.findIndex((other) => isSameEndpoint(one, other)) === index)
      .slice(0, probeEndpointsMax)
  }
}

function publicFirst(observations: readonly Observation[]): readonly Observation[] {
  const order = ({ endpoint }: Observation): number => Number(isPrivate(endpoint.host))
  return observations.toSorted((a, b) => order(a) - order(b))
}
