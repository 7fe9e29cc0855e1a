import type { SiteResource } from '../../../api/site-resources.ts'

/** A reboot excuses nothing for longer: a paused rollout never gives up on its node. */
const rebootMsMax = 1_800_000

/** The nodes whose absence a rollout explains. */
export class PlannedReboots {
  #since = new Map<string, number>()

  observe(rollout: SiteResource['rollout'], now: number): ReadonlySet<string> {
    const rebooting = (rollout === null || rollout.reason === 'NotBack' ? [] : rollout.nodes).flatMap(
      ({ nodeId, progress }) => (progress === 'restarting' || progress === 'trial' ? nodeId : []),
    )
    this.#since = new Map(rebooting.map((id) => [id, this.#since.get(id) ?? now]))
    return new Set(rebooting.filter((id) => now - this.#since.get(id)! < rebootMsMax))
  }
}
