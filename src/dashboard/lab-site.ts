import { setTimeout as sleep } from 'node:timers/promises'
import type { MusterClient } from '../client/client.ts'
import { agentState } from '../lab/hosts.ts'
import type { Lab } from '../lab/lab.ts'
import type { Board } from './board.ts'
import { feedSite } from './feed.ts'
import type { Action, LabHostView } from './messages.ts'

const pollIntervalMs = 1_500

/** Shows a lab through one of its hosts, and moves to another if that one is killed or cut off. */
export class LabSite {
  readonly #lab: Lab
  readonly #board: Board
  readonly #name: string
  readonly #clientAt: (socket: string) => MusterClient
  /** The host that the operator has chosen. It stays the viewpoint while it is cut off. */
  #chosen = ''
  #viewpoint:
    | { readonly host: string; readonly client: MusterClient; readonly end: AbortController }
    | undefined

  constructor(lab: Lab, board: Board, name: string, clientAt: (socket: string) => MusterClient) {
    this.#lab = lab
    this.#board = board
    this.#name = name
    this.#clientAt = clientAt
  }

  get client(): MusterClient | undefined {
    return this.#viewpoint?.client
  }

  /** Runs until the signal aborts. Throws ERR_LAB_ABSENT if the lab is removed. */
  async follow(signal: AbortSignal): Promise<void> {
    try {
      while (!signal.aborted) {
        this.#observe()
        await sleep(pollIntervalMs, undefined, { signal }).catch(() => undefined)
      }
    } finally {
      this.#viewpoint?.end.abort()
    }
  }

  async perform(action: Exclude<Action, { readonly site: string }>): Promise<string> {
    const outcome = await this.#apply(action)
    this.#observe()
    return outcome
  }

  async #apply(action: Exclude<Action, { readonly site: string }>): Promise<string> {
    const lab = this.#lab
    switch (action.verb) {
      case 'kill':
        await lab.cutPower(action.host)
        return `${action.host} has lost power. The others will notice in a few seconds.`
      case 'start':
        await (this.#hosts().some(({ name, agent }) => name === action.host && agent === 'paused')
          ? lab.resume(action.host)
          : lab.start(action.host))
        return `${action.host} is starting.`
      case 'cut': {
        const others = lab.hosts.map(({ name }) => name).filter((name) => name !== action.host)
        await lab.partition({ left: [action.host], right: others, direction: 'both' })
        return `${action.host} is cut off from the other hosts.`
      }
      case 'observe':
        lab.socket(action.host)
        this.#chosen = action.host
        return `You now see the site as ${action.host} sees it.`
      case 'heal':
        await lab.heal()
        return 'All links are restored.'
      case 'add':
        return `${await lab.add()} is starting.`
    }
  }

  #hosts(): readonly Omit<LabHostView, 'isViewpoint'>[] {
    const { state } = this.#lab
    const lost = (index: number): number => state.faults.filter(({ to }) => to === index).length
    const most = Math.max(1, ...state.hosts.map(({ index }) => lost(index)))
    // Both sides of a partition lose links. The smaller side loses more, and counts as cut off.
    return state.hosts.map((host) => ({
      name: host.name,
      agent: agentState(state, host),
      isCutOff: lost(host.index) === most,
    }))
  }

  #observe(): void {
    const hosts = this.#hosts()
    const running = hosts.filter(({ agent }) => agent === 'running')
    const connected = running.filter(({ isCutOff }) => !isCutOff)
    const host = (
      running.find(({ name }) => name === this.#chosen) ??
      connected.find(({ name }) => name === this.#viewpoint?.host) ??
      connected[0] ??
      running[0]
    )?.name
    this.#board.update({ lab: hosts.map((one) => ({ ...one, isViewpoint: one.name === host })) })
    if (host !== undefined && host === this.#viewpoint?.host) return
    this.#viewpoint?.end.abort()
    this.#viewpoint = undefined
    if (host === undefined) return this.#board.updateSite(this.#name, { error: 'No agent is running.' })
    this.#viewpoint = { host, client: this.#clientAt(this.#lab.socket(host)), end: new AbortController() }
    void feedSite(this.#board, this.#name, this.#viewpoint.client, this.#viewpoint.end.signal)
  }
}
