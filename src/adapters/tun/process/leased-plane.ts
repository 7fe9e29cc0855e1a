import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withAwaitedPeers } from '../../../core/overlay/intent.ts'
import { replaceFileSync } from '../../../system/files.ts'
import type {
  DataPlane,
  PlaneAddress,
  PlaneEvent,
  PlaneSettings,
  PlaneState,
  Routing,
} from '../data-plane.ts'

/**
 * How long packets flow without an agent, which alone learns of bans. It outlasts the two minutes after which systemd
 * restarts an agent that hangs.
 */
export const leaseMs = 180_000
/** Each renewal writes a file. */
const renewEveryMs = 10_000
/** Raise it when `Saved` changes in a way that another version would misread. */
const format = 1

interface Saved {
  readonly format: number
  readonly settings: PlaneSettings
  readonly routing: Routing
  /** The uptime at which the lease ends. */
  readonly until: number
}

export interface LeasedPlaneComponents {
  /** Only root can read it, and it is empty after a boot. */
  readonly directory: string
  readonly createPlane: (sessionsFile: string) => DataPlane
  /** The same for all processes of the machine. */
  readonly uptimeMs: () => number
  readonly onEvent: (event: PlaneEvent) => void
}

/** A data plane that outlives agents and resumes after its own death, but only while an agent's lease lasts. */
export class LeasedPlane {
  readonly #components: LeasedPlaneComponents
  readonly #plane: DataPlane
  readonly #file: string
  readonly #sessionsFile: string
  #saved: Saved | undefined
  #address: PlaneAddress | undefined
  /** The device was created while resuming, and no agent knows that yet. */
  #hasNewDevice = false

  constructor(components: LeasedPlaneComponents) {
    this.#components = components
    this.#file = join(components.directory, 'overlay-routing')
    this.#sessionsFile = join(components.directory, 'overlay-sessions')
    this.#plane = components.createPlane(this.#sessionsFile)
  }

  /** Continues the previous forwarder's work. */
  async resume(): Promise<void> {
    try {
      const saved = JSON.parse(readFileSync(this.#file, 'utf8')) as Saved
      if (saved.format !== format || !this.#isLeased(saved)) return
      this.#address = await this.#plane.start(saved.settings, this.#components.onEvent)
      this.#saved = saved
      await this.#plane.update(saved.routing)
      const device = saved.routing.intent?.device
      this.#hasNewDevice = device !== undefined && (await this.#plane.attach(device))
    } catch {
      // Nothing was saved. Any other failure repeats when the agent asks, and is reported then.
    }
  }

  /** With the same settings as before, this interrupts nothing. */
  async start(settings: PlaneSettings, isFresh: boolean): Promise<PlaneAddress> {
    const isSame = !isFresh && JSON.stringify(settings) === JSON.stringify(this.#saved?.settings)
    if (isSame && this.#address !== undefined) return this.#address
    this.stop()
    this.#save({ format, settings, routing: {}, until: 0 })
    if (isFresh) rmSync(this.#sessionsFile, { force: true })
    this.#address = await this.#plane.start(settings, this.#components.onEvent)
    return this.#address
  }

  async update(change: Routing): Promise<void> {
    if (this.#saved === undefined) return
    const { routing, until } = this.#saved
    const intent =
      change.intent && withAwaitedPeers(change.intent, this.#isLeased() ? routing.intent : undefined)
    const whole = { ...change, ...(intent && { intent }) }
    const renewed = this.#components.uptimeMs() + leaseMs
    // An agent that keeps crashing before it hears of its peers would never learn of a ban.
    const renews = intent !== undefined && intent.peers.length === change.intent?.peers.length
    this.#save({ ...this.#saved, routing: { ...routing, ...whole }, until: renews ? renewed : until })
    await this.#plane.update(whole)
  }

  async attach(device: string): Promise<boolean> {
    const isNew = (await this.#plane.attach(device)) || this.#hasNewDevice
    this.#hasNewDevice = false
    return isNew
  }

  /** An agent that hung beyond its lease gets its peers back. */
  async renew(): Promise<void> {
    const until = this.#components.uptimeMs() + leaseMs
    if (this.#saved === undefined || until - this.#saved.until < renewEveryMs) return
    if (!this.#isLeased()) await this.#plane.update(this.#saved.routing)
    this.#save({ ...this.#saved, until })
  }

  /** Drops all peers if the lease has ended. Returns whether it has. */
  async expire(): Promise<boolean> {
    if (this.#isLeased()) return false
    const intent = this.#saved?.routing.intent
    if (intent !== undefined) await this.#plane.update({ intent: { ...intent, peers: [] } })
    return true
  }

  state(): PlaneState {
    return this.#plane.state()
  }

  stop(): void {
    this.#plane.stop()
    this.#address = undefined
  }

  /** A lease that ends too far ahead is from another boot. */
  #isLeased(saved: Saved | undefined = this.#saved): boolean {
    const leftMs = (saved?.until ?? 0) - this.#components.uptimeMs()
    return leftMs > 0 && leftMs <= leaseMs
  }

  #save(saved: Saved): void {
    this.#saved = saved
    try {
      replaceFileSync(this.#file, (part) => writeFileSync(part, JSON.stringify(saved), { mode: 0o600 }))
    } catch {
      // The next forwarder then waits for the agent. The old file could bring a banned peer back.
      rmSync(this.#file, { force: true })
    }
  }
}
