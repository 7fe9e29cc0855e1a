import type { NodeId } from './ids.ts'

/** The longest request, and the longest response, of a `SiteExchange`. */
export const siteRequestBytesMax = 1_024
export const siteResponseBytesMax: number = 1_024 * 1_024

/** Responds to a request of a member; undefined: there is no response. */
export type SiteResponder = (request: Uint8Array, from: NodeId) => Promise<Uint8Array | undefined>

/** Port: one request and its response, between connected nodes of the plan. The core does not use it. */
export interface SiteExchange {
  serve(respond: SiteResponder): void
  /**
   * Never dials, and never rejects. `refused`: the peer does not count this node as a member. `unsupported`: its muster is
   * too old. `silent`: anything else went wrong.
   */
  request(
    peer: NodeId,
    request: Uint8Array,
    signal: AbortSignal,
  ): Promise<Uint8Array | 'refused' | 'unsupported' | 'silent'>
}
