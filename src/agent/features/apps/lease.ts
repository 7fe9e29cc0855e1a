import type { AppPorts } from '../../../apps/ports.ts'
import { Takeover } from '../../operations/takeover.ts'
import { type Controller, type NextPass, Wakeup } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'

const renewMs = 4_000
/** A holder that cannot renew stops its work after this long, plus one pause and two requests of 5 s. */
const giveUpMs = 25_000
/** Another server takes a Lease that it has seen unchanged for this long. */
const expiryMs = 45_000

type LeaseInit = Pick<AppPorts, 'ledger'> & Uses<'self' | 'time' | 'signal'>

/** The right to run Helm. It is held only during a change. */
export class Lease implements Controller {
  readonly name = 'app-lease'
  readonly wakeup: Wakeup = new Wakeup()
  readonly #init: LeaseInit
  readonly #takeover: Takeover
  #held: { readonly ending: AbortController; renewedAt: number } | undefined

  constructor(init: LeaseInit) {
    this.#init = init
    this.#takeover = new Takeover(init.time, expiryMs)
  }

  get isHeld(): boolean {
    return this.#held !== undefined
  }

  /** Does nothing while another server has the Lease. The signal aborts before another one can take it. */
  async hold(work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { ledger, self, time, signal } = this.#init
    const { value: holder, version } = await ledger.readLease()
    const now = time.now()
    if (!this.#takeover.isDue(version) && holder !== '' && holder !== self) return
    await ledger.writeLease(self, version)
    const { ending } = (this.#held = { ending: new AbortController(), renewedAt: now })
    this.wakeup.wake()
    try {
      await work(AbortSignal.any([signal, ending.signal]))
    } finally {
      this.#held = undefined
      await this.#pass('').catch(() => undefined)
    }
  }

  async reconcile(): Promise<NextPass> {
    const { time, self } = this.#init
    const [held, now] = [this.#held, time.now()]
    if (held === undefined) return undefined
    const isOwn =
      now - held.renewedAt < renewMs / 2 ? undefined : await this.#pass(self).catch(() => undefined)
    if (isOwn === true) held.renewedAt = now
    if (isOwn === false || time.now() - held.renewedAt >= giveUpMs)
      held.ending.abort(new Error('this server has lost the Lease'))
    return { afterMs: renewMs }
  }

  /** False if the Lease is not this server's. */
  async #pass(to: string): Promise<boolean> {
    const { ledger, self } = this.#init
    const { value, version } = await ledger.readLease()
    if (value === self) await ledger.writeLease(to, version)
    return value === self
  }
}
