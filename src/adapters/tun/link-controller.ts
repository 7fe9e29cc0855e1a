import { overlayDeviceName } from '../../core/k3s/files.ts'
import type { Instant } from '../../core/model/ids.ts'
import type { OverlayIntent } from '../../core/overlay/intent.ts'
import type { LinkIntent, Links, RouteConflict } from '../../core/overlay/links.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import type { DataPlane, OverlayEvent } from './data-plane.ts'

/** Time between two quick checks that the link still has its addresses. Each is one system call. */
export const watchIntervalMs = 2_000
/** Time between two full checks (routes, MTU), which run `ip` up to seven times. */
const fullCheckIntervalMs = 30_000

export interface LinkControllerComponents {
  readonly links: Links
  readonly clock: { now(): Instant }
  readonly plane: Pick<DataPlane, 'attach' | 'update'>
}

export interface LinkControllerInit {
  /**
   * The MTU that the device should have now, with peers at these hosts: the intent may be older than DHCP's answer.
   * Undefined: the intent's.
   */
  readonly mtu?: ((hosts: readonly string[]) => Promise<number | undefined>) | undefined
  /** Called for repairs and failures, never synchronously within `apply`. */
  readonly onEvent?: ((event: OverlayEvent) => void) | undefined
  /** Called when the device was missing and had to be created: anything built on the previous one is gone. */
  readonly onDeviceMade?: (() => void) | undefined
}

/** What the link should be. */
export type KeptLink = LinkIntent & Pick<OverlayIntent, 'mtuMin' | 'peers'>

/**
 * Keeps the overlay's device as it should be: its addresses, its routes, its MTU.
 *
 * ```
 *  idle ──apply──▶ up ──device lost, addresses lost──▶ broken
 *   ▲               ▲                                     │
 *   └─────stop──────┴────────── repaired by `check` ──────┘
 * ```
 * The device outlives all of these: addresses that k3s has bound to must stay while the agent restarts.
 */
export class LinkController {
  readonly #components: LinkControllerComponents
  readonly #init: LinkControllerInit
  #intent: KeptLink | undefined
  #up = false
  #detail = 'not started'
  /** What the device was given last. */
  #mtu = 0
  #problems: readonly string[] = []
  #conflicts: readonly RouteConflict[] = []
  #fullCheckAt: Instant = 0
  /** Resolves after the last change to the link. Changes are applied in the order in which they were requested. */
  #work: Promise<void> = Promise.resolve()
  /** Number of changes that are running or waiting. */
  #changes = 0
  /** The intent that the link was last configured for, as `linkText`; empty while that changes. */
  #applied = ''

  constructor(components: LinkControllerComponents, init: LinkControllerInit) {
    this.#components = components
    this.#init = init
  }

  /** Whether the link matches the current intent. */
  get isApplied(): boolean {
    return this.#up && this.#intent !== undefined && this.#applied === linkText(this.#intent)
  }

  /** Why it is down or degraded. */
  get detail(): string {
    return this.#detail
  }

  get mtu(): number {
    return this.#mtu
  }

  get conflicts(): readonly RouteConflict[] {
    return this.#conflicts
  }

  /** Waits for an intent. */
  start(): void {
    this.#detail = 'waiting for an address'
  }

  /** Makes the link match the intent. Throws ERR_OVERLAY_DEVICE. */
  async apply(intent: KeptLink): Promise<void> {
    this.#intent = intent
    if (this.isApplied) return
    await this.#enqueue(async () => {
      if (!this.isApplied) await this.#reconcile()
    })
  }

  /** The machine's links or routes may have changed: the next check is a full one. */
  linksChanged(): void {
    this.#fullCheckAt = 0
  }

  async stop(): Promise<void> {
    this.#intent = undefined
    await this.#enqueue(async () => {
      this.#up = false
      this.#detail = 'stopped'
    })
  }

  async #enqueue(change: () => Promise<void>): Promise<void> {
    this.#changes++
    const result = this.#work.then(change).finally(() => this.#changes--)
    // The caller handles a failed change. Those that wait behind it still run.
    this.#work = result.catch(() => undefined)
    await result
  }

  /** Makes device, addresses, MTU and routes match the intent. Throws ERR_OVERLAY_DEVICE. */
  async #reconcile(): Promise<void> {
    const intent = this.#intent
    if (intent === undefined) return
    const wanted = linkText(intent)
    if (this.#applied !== wanted) this.#applied = ''
    try {
      if (await this.#components.plane.attach(intent.device)) this.#init.onDeviceMade?.()
      // Set before the check, so that a change that comes meanwhile causes another one.
      this.#fullCheckAt = this.#components.clock.now() + fullCheckIntervalMs
      // The first endpoint of a peer is the one that is known to work.
      const hosts = intent.peers.flatMap(({ endpoints }) => endpoints.slice(0, 1).map(({ host }) => host))
      const mtu = Math.max((await this.#init.mtu?.(hosts)) ?? intent.mtu, intent.mtuMin)
      const {
        changes,
        problems,
        networks,
        conflicts = [],
      } = await this.#components.links.configure({ ...intent, mtu })
      await this.#components.plane.update({ mtu, networks })
      this.#mtu = mtu
      this.#conflicts = conflicts
      const hasChanged = problems.join() !== this.#problems.join()
      this.#problems = problems
      this.#up = true
      this.#applied = wanted
      this.#detail = problems.join('; ')
      if (changes.length > 0)
        this.#emit('info', 'OverlayConfigured', `${intent.device}: ${changes.join(', ')}`)
      if (problems.length > 0 && hasChanged)
        this.#emit('warn', 'OverlayDegraded', `${intent.device}: ${problems.join('; ')}`)
    } catch (error) {
      this.#fail(messageOf(error))
      throw error
    }
  }

  /** Runs a quick check each time, and a full one if it is due or if the quick one finds a fault. */
  check(): void {
    const intent = this.#intent
    // If a change is running, the next check sees its result.
    if (intent === undefined || this.#changes > 0) return
    const isDue = this.#components.clock.now() >= this.#fullCheckAt
    // With IPv6 switched off, the quick check would never pass. The full one is enough.
    const isWrong = this.#problems.length === 0 && !this.#components.links.isConfigured(intent)
    if (this.#up && !isDue && !isWrong) return
    if (this.#up && isWrong) this.#fail(`${intent.device} lost its addresses or was brought down`)
    void this.#enqueue(async () => {
      const wasUp = this.#up
      await this.#reconcile()
      if (!wasUp) this.#emit('info', 'OverlayRepaired', `${intent.device} is up again`)
    }).catch(() => {
      // Already reported by #fail; the next check retries.
    })
  }

  /** The data plane has lost the device. */
  detached(detail: string): void {
    this.linksChanged()
    const device = this.#intent?.device ?? overlayDeviceName
    this.#fail(new MusterError('ERR_OVERLAY_DEVICE', { device, detail }).message)
    this.check()
  }

  #fail(message: string): void {
    // Reported once per failure, not on every check.
    if (this.#up || this.#detail !== message) this.#emit('error', 'OverlayFailed', message)
    this.#up = false
    this.#detail = message
  }

  #emit(level: OverlayEvent['level'], reason: string, message: string): void {
    this.#init.onEvent?.({ level, reason, message })
  }
}

function linkText(intent: LinkIntent): string {
  const { device, address4, prefix4, address6, prefix6, mtu, serviceNetworks } = intent
  return JSON.stringify([device, address4, prefix4, address6, prefix6, mtu, serviceNetworks])
}
