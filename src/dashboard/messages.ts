import type { SiteEntry, Tone } from '../site-view/view.ts'

// What the page and the command send to each other. The page imports this file, so it must have only types.

/** One line of `GET /api/stream`. The first is `board`, then comes `site` for each site. */
export type Message =
  | ({ readonly kind: 'board' } & BoardState)
  /** `ageMs`: how old its view is already. */
  | ({ readonly kind: 'site'; readonly ageMs: number } & SiteEntry)
  | { readonly kind: 'heartbeat' }

export interface BoardState {
  /** Whether the command has an operator key. */
  readonly canSign: boolean
  /** Whether the command is waiting for an answer at its terminal. */
  readonly isAsking: boolean
  readonly lab: readonly LabHostView[] | null
  readonly replay: Replay | null
}

/** A host of a lab as it really is, whatever the nodes believe. */
export interface LabHostView {
  readonly name: string
  readonly agent: 'starting' | 'running' | 'paused' | 'stopped' | 'off'
  readonly isCutOff: boolean
  readonly isViewpoint: boolean
}

/** A simulated run. `GET /api/frames/INDEX` returns the `SiteView` of a frame. */
export interface Replay {
  readonly frames: readonly { readonly atMs: number; readonly tone: Tone }[]
  /** What the scenario did to the site. */
  readonly marks: readonly { readonly atMs: number; readonly text: string }[]
}

/** What the operator asks for with a button. The command builds and signs the request: the page never supplies bytes. */
export type Action =
  | { readonly verb: 'admit' | 'ban' | 'remove'; readonly site: string; readonly node: string }
  | { readonly verb: 'pause' | 'resume' | 'abort'; readonly site: string }
  | { readonly verb: 'kill' | 'start' | 'cut' | 'observe'; readonly host: string }
  | { readonly verb: 'heal' | 'add' }

/** The response to `POST /api/action`, and to every request that is refused. */
export interface Outcome {
  readonly ok: boolean
  readonly message: string
}
