import type { VolumeItem } from '../../../api/site-resources.ts'
import type { DiskFindings, Kubernetes } from '../../../components/kubernetes.ts'
import { guardChange } from '../../../core/backups/volume-release.ts'
import { membersById } from '../../../core/model/member.ts'
import { assignmentOf, type NodeAssignment } from '../../../core/model/plan.ts'
import { type LocalVolume, nowhere } from '../../../core/model/volumes.ts'
import type { NodeView } from '../../../core/node.ts'
import type { PeerStatus } from '../../../core/ports.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import { offNodes } from '../../off-nodes.ts'
import type { Uses } from '../../runtime/feature.ts'

/** A directory is created before its volume and deleted before it, and a worker's list lags behind. */
const settleMs = 60_000

interface VolumeInventoryInit extends Uses<'glance' | 'now'> {
  readonly volumes: Kubernetes['volumes']
  readonly cache: JsonCache<readonly LocalVolume[]>
  readonly dials?: () => readonly PeerStatus[]
  readonly backups: () => Parameters<typeof guardChange>[1]
}

/** Knows which node has which volume. The last list stays on disk, because it is needed most when the API is down. */
export class VolumeInventory {
  readonly #init: VolumeInventoryInit
  #known: readonly LocalVolume[] | undefined
  #disk: DiskFindings = { missing: [], orphaned: [] }
  /** Since when the disk and the list have disagreed, by volume. */
  #differsSince: ReadonlyMap<string, number> = new Map()
  #refreshing: Promise<boolean> | undefined

  constructor(init: VolumeInventoryInit) {
    this.#init = init
  }

  async reconcile(): Promise<void> {
    await this.#refresh()
  }

  /** Guards a new volume before its pod has started, so that even a claim that is deleted at once gets its last backup. */
  async guardNew(): Promise<void> {
    const { glance, volumes, backups } = this.#init
    const { chain, membership } = glance()
    const own = chain.newest && assignmentOf(chain.newest.plan.body, membership.self)
    if (own?.role !== 'control-plane' || backups() !== 'on') return
    const isDue = (name: string): boolean => {
      const known = this.#known?.find((one) => one.name === name)
      return known === undefined || guardChange(known, 'on') === true
    }
    if ((await volumes.unguarded()).some(isDue)) await this.current()
  }

  get known(): readonly LocalVolume[] | undefined {
    return this.#known
  }

  /** Asks the API. Undefined if it does not respond. */
  async current(): Promise<readonly LocalVolume[] | undefined> {
    // A request that is under way may have missed a change.
    await this.#refreshing
    return (await this.#refresh()) ? this.#known : undefined
  }

  /** On a server: lets the provisioner delete a released volume. */
  async unguard(name: string): Promise<void> {
    if (await this.#init.volumes.setGuarded(name, false)) await this.current()
  }

  /** The other paths that this node's pods have mounted writably since the last call. Takes a second. */
  async mountedPaths(): Promise<readonly string[]> {
    const { chain, membership } = this.#init.glance()
    const own = chain.newest && assignmentOf(chain.newest.plan.body, membership.self)
    return own ? this.#init.volumes.mountedPaths(own.name, this.#known ?? []) : []
  }

  items(view: NodeView): readonly VolumeItem[] {
    const { missing, orphaned, readOnly = [] } = this.#disk
    const off = this.#known?.length ? offNodes(view, this.#init.dials ?? (() => [])) : []
    return [
      ...(this.#known ?? []).map(({ name, claim, node, path, createdAt, isReleased }): VolumeItem => ({
        name,
        claim,
        node,
        path,
        createdAt,
        ...(isReleased && { isReleased }),
        ...(readOnly.some((one) => one.name === name) && { isReadOnly: true }),
        ...(missing.some((one) => one.name === name)
          ? { state: 'missing' }
          : stateOfNode(node, view, isReleased ? [] : off)),
      })),
      ...orphaned.map((volume): VolumeItem => ({ ...volume, state: 'orphaned' })),
    ]
  }

  /** Returns whether the API has responded. */
  #refresh(): Promise<boolean> {
    return (this.#refreshing ??= this.#read().finally(() => (this.#refreshing = undefined)))
  }

  async #read(): Promise<boolean> {
    const { volumes, cache, glance, backups } = this.#init
    const { chain, membership } = glance()
    const own = chain.newest && assignmentOf(chain.newest.plan.body, membership.self)
    if (own === undefined) {
      // Outside the cluster, the list could never be updated.
      this.#known = undefined
      this.#noteDisk({ missing: [], orphaned: [] })
      return false
    }
    this.#known ??= await cache.load()
    const listed = await volumes.list(own.role === 'worker' ? 'agent' : 'server')
    if (listed === undefined) return false
    this.#noteDisk(await volumes.inspect(listed, own.name))
    this.#known = listed
    await cache.save(listed)
    if (own.role === 'worker') return true
    for (const volume of listed) {
      const isGuarded = guardChange(volume, backups())
      if (isGuarded !== undefined) await volumes.setGuarded(volume.name, isGuarded)
    }
    await volumes.publish(listed)
    return true
  }

  #noteDisk({ missing, orphaned, readOnly = [] }: DiskFindings): void {
    const now = this.#init.now()
    const since = (name: string): number => this.#differsSince.get(name) ?? now
    const isSettled = ({ name }: LocalVolume): boolean => now - since(name) >= settleMs
    this.#disk = { missing: missing.filter(isSettled), orphaned: orphaned.filter(isSettled), readOnly }
    this.#differsSince = new Map([...missing, ...orphaned].map(({ name }) => [name, since(name)]))
  }
}

function stateOfNode(
  name: string,
  { chain, membership, door, spec, now, startedAt }: NodeView,
  off: readonly NodeAssignment[],
): Pick<VolumeItem, 'state' | 'isNodeOffline'> {
  if (name === '') return { state: 'available' }
  if (name === nowhere) return { state: 'moving' }
  const owner = chain.newest?.plan.body.assignments.find((one) => one.name === name)
  if (owner === undefined || door.banned.includes(owner.nodeId)) return { state: 'stranded' }
  const { liveness = 'dead', since = startedAt } = membersById(membership).get(owner.nodeId) ?? {}
  if (liveness !== 'dead') return { state: 'available' }
  const isGone = off.includes(owner) || now - since >= spec.timers.deadAfterMs
  return { state: isGone ? 'unreachable' : 'available', isNodeOffline: true }
}
