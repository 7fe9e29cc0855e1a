import type { NetbootMachine, NetbootTerms } from '../../api/netboot-resources.ts'

/** A machine that has loaded the installer this often cannot run it. It is ignored, so that it gets to its next boot option. */
const bootsMax = 3

/** Anyone on the link can make up addresses. Beyond this many, only machines that get the configuration are remembered. */
const rememberedMax = 4_096

/** Decides which machines a boot server answers. A machine is the MAC addresses of its network cards. */
export class BootWindow {
  readonly #terms: Pick<NetbootTerms, 'machines' | 'macs'>
  readonly #onChange: (machine: NetbootMachine) => void
  readonly #reported = new Map<string, NetbootMachine>()
  readonly #boots = new Map<string, number>()
  /** Why these addresses are no longer answered. */
  readonly #finished = new Map<string, string>()
  /** The public keys to which the configuration was encrypted, and the addresses that got it. */
  readonly #recipients = new Map<string, string>()

  constructor(terms: Pick<NetbootTerms, 'machines' | 'macs'>, onChange: (machine: NetbootMachine) => void) {
    this.#terms = terms
    this.#onChange = onChange
  }

  get isFull(): boolean {
    return this.#recipients.size >= this.#terms.machines
  }

  isNamed(macs: readonly string[]): boolean {
    return macs.some((mac) => this.#terms.macs.includes(mac))
  }

  /** Why a machine gets nothing; undefined if it is served. */
  refusal(macs: readonly string[]): string | undefined {
    const finished = macs.map((mac) => this.#finished.get(mac)).find(Boolean)
    if (finished !== undefined) return finished
    if (this.isFull) return 'the window is used up'
    return this.#terms.macs.length > 0 && !this.isNamed(macs) ? 'it is not named with --mac' : undefined
  }

  /** Whether firmware may load the installer. */
  mayBoot(mac: string): boolean {
    const hasFailed = (this.#boots.get(mac) ?? 0) >= bootsMax
    const refusal =
      this.refusal([mac]) ??
      (hasFailed ? `the installer failed to start ${bootsMax} times: see its screen` : undefined)
    if (refusal !== undefined) this.report(mac, 'ignored', refusal)
    return refusal === undefined
  }

  noteBoot(mac: string): void {
    if (this.#boots.size < rememberedMax) this.#boots.set(mac, (this.#boots.get(mac) ?? 0) + 1)
    this.report(mac, 'booting', 'has loaded the installer')
  }

  noteInstalled(macs: readonly string[]): void {
    const reason = 'it is already installed'
    if (this.#finished.size < rememberedMax) for (const mac of macs) this.#finished.set(mac, reason)
    this.report(this.#nameOf(macs), 'ignored', reason)
  }

  /** Takes one of the window's places, or returns why not. Asking again with the same key is free: only its owner can read the answer. */
  claim(macs: readonly string[], recipient: string, address: string): string | undefined {
    if (this.#recipients.has(recipient)) return undefined
    const refusal = this.refusal(macs)
    if (refusal !== undefined) {
      this.report(this.#nameOf(macs), 'ignored', refusal)
      return refusal
    }
    this.#recipients.set(recipient, address)
    for (const mac of macs) this.#finished.set(mac, 'it has already got the configuration')
    this.report(this.#nameOf(macs), 'served', `got the configuration at ${address}`)
    return undefined
  }

  hasServed(recipient: string, address: string): boolean {
    return this.#recipients.get(recipient) === address
  }

  /** Reports news about a machine. That it was served stays its last word. */
  report(mac: string, state: NetbootMachine['state'], detail: string): void {
    const before = this.#reported.get(mac)
    if (before?.detail === detail || before?.state === 'served') return
    if (before === undefined && state !== 'served' && this.#reported.size >= rememberedMax) return
    this.#reported.set(mac, { mac, state, detail })
    this.#onChange({ mac, state, detail })
  }

  /** The card that the firmware used. */
  #nameOf(macs: readonly string[]): string {
    return macs.find((mac) => this.#reported.has(mac)) ?? macs[0] ?? ''
  }
}

/** The addresses in a list with commas; undefined if it is not one. */
export function readMacs(list: string): readonly string[] | undefined {
  const macs = list.split(',')
  return macs.length <= 16 && macs.every((mac) => /^[\da-f]{2}(:[\da-f]{2}){5}$/.test(mac)) ? macs : undefined
}
