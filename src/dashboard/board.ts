import type { SiteEntry } from '../site-view/view.ts'
import type { BoardState, Message } from './messages.ts'

/** What a dashboard shows. Feeds write to it; the terminal and each open page listen. */
export class Board {
  #state: BoardState = { canSign: false, isAsking: false, lab: null, replay: null }
  readonly #sites: Map<string, SiteEntry>
  /** When each view arrived. */
  readonly #viewedAt = new Map<string, number>()
  readonly #listeners = new Set<(message: Message) => void>()

  constructor(names: readonly string[]) {
    this.#sites = new Map(names.map((name) => [name, { name, view: null, error: '' }]))
  }

  get sites(): readonly SiteEntry[] {
    return [...this.#sites.values()]
  }

  /** The messages that bring a new listener up to date. */
  get snapshot(): readonly Message[] {
    return [{ kind: 'board', ...this.#state }, ...this.sites.map((site) => this.#messageOf(site))]
  }

  update(change: Partial<BoardState>): void {
    const state = { ...this.#state, ...change }
    if (JSON.stringify(state) === JSON.stringify(this.#state)) return
    this.#state = state
    this.#send({ kind: 'board', ...state })
  }

  updateSite(name: string, change: Partial<Omit<SiteEntry, 'name'>>): void {
    const site = { name, view: null, error: '', ...this.#sites.get(name), ...change }
    this.#sites.set(name, site)
    if (change.view !== undefined) this.#viewedAt.set(name, performance.now())
    this.#send(this.#messageOf(site))
  }

  /** Returns a function that removes the listener. */
  listen(listener: (message: Message) => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  #messageOf(site: SiteEntry): Message {
    const now = performance.now()
    return { kind: 'site', ...site, ageMs: Math.round(now - (this.#viewedAt.get(site.name) ?? now)) }
  }

  #send(message: Message): void {
    for (const listener of this.#listeners) listener(message)
  }
}
