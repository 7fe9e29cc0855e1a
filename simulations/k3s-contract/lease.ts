import type { KubeObject, Objects, Place } from './objects.ts'
import { scaled } from './process.ts'

/** How often a candidate looks at the lease, and the holder renews it. */
export const retryMs = 2_000
const renewWithinMs = 30_000

/**
 * A lease in `kube-system` for which the servers apply (client-go tools/leaderelection). A holder that restarts in time
 * still holds it. Others take it once nobody renewed it for its whole duration, as they saw it.
 */
export class Lease {
  readonly #objects: Objects
  readonly #place: Place
  readonly #holder: string
  readonly #durationMs: number
  #seen = ''
  #seenAt = 0
  #heldAt: number | undefined

  constructor(objects: Objects, name: string, holder: string, durationMs: number) {
    this.#objects = objects
    this.#place = { resource: 'leases', namespace: 'kube-system', name }
    this.#holder = holder
    this.#durationMs = durationMs
  }

  /** Gets or renews the lease. Whether this server holds it. */
  async hold(): Promise<boolean> {
    const { name } = this.#place
    const found = await this.#objects.find(this.#place)
    if (found === undefined) {
      await this.#objects.create(this.#place, { metadata: { name }, spec: this.#renewed() })
      return true
    }
    if (this.#isForeign(found)) return false
    const change = (old: KubeObject): KubeObject =>
      this.#isForeign(old) ? old : { ...old, spec: this.#renewed() }
    const renewed = await this.#objects.update(this.#place, change, found)
    const holds = renewed.spec?.holderIdentity === this.#holder
    this.#heldAt = holds ? performance.now() : undefined
    return holds
  }

  /** Whether this server held the lease and could not renew it for too long. It must not go on as if it had it. */
  get isLost(): boolean {
    return this.#heldAt !== undefined && performance.now() - this.#heldAt > scaled(renewWithinMs, 12_000)
  }

  /** The library of k3s reads this variable too; its value is in seconds, as `20s`. */
  get #patienceMs(): number {
    const given = Number.parseFloat(process.env['CATTLE_ELECTION_LEASE_DURATION'] ?? '') * 1_000
    return Number.isNaN(given) ? scaled(this.#durationMs, 15_000) : given
  }

  #isForeign({ spec = {} }: KubeObject): boolean {
    const record = JSON.stringify(spec)
    if (record !== this.#seen) {
      this.#seen = record
      this.#seenAt = performance.now()
    }
    const isOver = performance.now() - this.#seenAt > this.#patienceMs
    return spec.holderIdentity !== this.#holder && !isOver
  }

  #renewed(): NonNullable<KubeObject['spec']> {
    return {
      holderIdentity: this.#holder,
      leaseDurationSeconds: this.#durationMs / 1_000,
      // The API server insists on microseconds.
      renewTime: new Date().toISOString().replace('Z', '000Z'),
    }
  }
}
