import { overlayDeviceName } from '../../core/k3s/files.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import type { OverlayIntent, OverlayState } from '../../core/overlay/intent.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import type { OverlayDevice } from '../../core/ports.ts'
import type { DataPlane, PlaneAddress, PlaneEvent, PlaneSettings } from './data-plane.ts'
import type { LinkControllerComponents, LinkControllerInit } from './link-controller.ts'
import { LinkController, watchIntervalMs } from './link-controller.ts'

export interface OverlayDeviceComponents extends LinkControllerComponents {
  readonly plane: DataPlane
}

export interface OverlayDeviceInit extends LinkControllerInit {
  readonly settings: PlaneSettings
  readonly device?: string
}

/** The agent's side of the overlay: the link controller maintains the interface, and the data plane carries the packets. */
export class TunOverlay implements OverlayDevice {
  readonly #init: OverlayDeviceInit
  readonly #link: LinkController
  readonly #plane: DataPlane
  #isStarted = false
  #intent: OverlayIntent | undefined
  #watch: NodeJS.Timeout | undefined

  constructor(components: OverlayDeviceComponents, init: OverlayDeviceInit) {
    this.#init = init
    this.#plane = components.plane
    this.#link = new LinkController(components, init)
  }

  async start(): Promise<PlaneAddress> {
    if (this.#isStarted) throw new Error('the overlay is already started')
    const address = await this.#plane.start(this.#init.settings, (event) => this.#onEvent(event))
    this.#link.start()
    this.#isStarted = true
    return address
  }

  async apply(intent: OverlayIntent): Promise<void> {
    if (!this.#isStarted) throw new Error('the overlay is not started')
    this.#intent = intent
    this.#watch ??= setInterval(() => this.#link.check(), watchIntervalMs).unref()
    // Side by side: a peer with a new key cannot wait for the programs that configure the link.
    await Promise.all([this.#plane.update({ intent }), this.#link.apply(intent)])
  }

  /** Replaces the `muster relay`s. Call this after `start`. */
  setRelays(relays: readonly RelayAddress[]): void {
    void this.#plane.update({ relays })
  }

  /** Says where the router has mapped the UDP port. Call this after `start`. */
  setMapped(endpoint: UdpEndpoint | undefined): void {
    void this.#plane.update({ mapped: endpoint ?? null })
  }

  linksChanged(): void {
    this.#link.linksChanged()
  }

  state(): OverlayState {
    const { slowdowns, ...forwarding } = this.#plane.state()
    return {
      up: this.#link.isApplied,
      device: this.#intent?.device ?? this.#init.device ?? overlayDeviceName,
      address4: this.#intent?.address4 ?? '',
      address6: this.#intent?.address6 ?? '',
      mtu: this.#link.mtu,
      detail: [this.#link.detail, ...slowdowns].filter((text) => text !== '').join('; '),
      ...(this.#link.conflicts.length > 0 && { conflicts: this.#link.conflicts }),
      ...forwarding,
    }
  }

  async stop(): Promise<void> {
    clearInterval(this.#watch)
    this.#watch = undefined
    this.#isStarted = false
    // First, so that the link controller does not wait for a forwarder that hangs.
    this.#plane.stop()
    await this.#link.stop()
    this.#intent = undefined
  }

  #onEvent(event: PlaneEvent): void {
    if (event.kind === 'check-link') this.#link.linksChanged()
    else if (event.kind === 'detached') this.#link.detached(event.detail)
    else this.#init.onEvent?.(event)
  }
}
