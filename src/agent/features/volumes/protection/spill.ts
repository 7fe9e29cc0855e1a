import type { AbsentPacks, LocalVolume } from '../../../../core/model/volumes.ts'
import { failure, Locks, type Work } from '../work.ts'
import { absentPacks } from './absent-packs.ts'
import type { Copies } from './copies.ts'
import { isSolitary, type Parts } from './parts.ts'
import { bytesOf, isPack, type Repository } from './repository.ts'
import { noRoom } from './store.ts'
import type { Survey, Surveyor } from './survey.ts'

/** Each batch costs a catalog. */
const batchBytesMax = 1e9

/** Backs up a volume whose node has no room for that: its packs go to other places as restic writes them. */
export class Spill {
  readonly #parts: Parts
  readonly #copies: Copies
  readonly #surveyor: Pick<Surveyor, 'last' | 'take'>
  readonly #locks = new Locks()

  constructor(parts: Parts, copies: Copies, surveyor: Pick<Surveyor, 'last' | 'take'>) {
    this.#parts = parts
    this.#copies = copies
    this.#surveyor = surveyor
  }

  /** Whether another place may have room. No node's disk is filled with a backup that it cannot finish. */
  async isPossible(
    volumes: readonly LocalVolume[],
    currentOf: (volume: string) => string | undefined,
  ): Promise<boolean> {
    const { targets, tools, directories, self } = this.#parts
    if (targets().length > 0) return true
    if (isSolitary(this.#parts)) return this.#parts.computer.takesCopies
    const { nodes, copies } = await this.#surveyor.take()
    const others = nodes.filter(({ id, isLeaving }) => id !== self && !isLeaving)
    if (others.length === 0) return false
    // Of two copies of a replaced repository, one yields to the new one.
    const isHeld = ({ name }: LocalVolume, node: string): boolean => {
      const whole = copies.filter(
        ({ holder, catalog, isDamaged }) => holder !== self && catalog.volume === name && !isDamaged,
      )
      const own = whole.filter(({ holder }) => holder === node)
      return (
        own.some(({ catalog }) => catalog.id === currentOf(name)) ||
        (own.length > 0 && whole.length > own.length)
      )
    }
    const sizes = await Promise.all(volumes.map(({ path }) => tools.sizeOf(directories.onDisk('live', path))))
    return others.some(
      ({ id, spareBytes }) =>
        volumes.reduce((sum, one, at) => sum + (isHeld(one, id) ? 0 : sizes[at]!), 0) < spareBytes,
    )
  }

  packsOf(repository: Repository, work: Work): AbsentPacks {
    const sources = this.#copies.sourcesOf(repository.catalog!, work)
    return absentPacks(repository, sources, work.signal, () => this.makeRoom(repository, work))
  }

  /** Once its packs take half of what is free, it deletes those that another place has confirmed. */
  makeRoom(repository: Repository, work: Work): Promise<void> {
    const { store, crypto, computer } = this.#parts
    return this.#locks.hold([repository.id], work.signal, async () => {
      const bytes = bytesOf((await repository.present()).filter(([name]) => isPack(name)))
      const room = await store.room('routine')
      if (bytes === 0 || bytes < Math.min(batchBytesMax, room)) return
      // Until the next `backup create`, the changes stay here.
      if (isSolitary(this.#parts) && !computer.takesCopies && room > 0) return
      const catalog = await repository.publishPacks(crypto)
      await this.#place(repository, this.#surveyor.last ?? (await this.#surveyor.take()), work)
      await repository.drop(
        (await repository.listed(catalog)).flatMap(([name]) => (isPack(name) ? name : [])),
      )
    })
  }

  /** A node serves the packs to all other places later. An off-site target may not be readable, so each needs them now. */
  async #place(repository: Repository, survey: Survey, work: Work): Promise<void> {
    if (isSolitary(this.#parts)) {
      if (await this.#parts.computer.copy(repository)) return
      throw failure('the copy on your computer is incomplete', 'Run the command again.')
    }
    const ofPeers = await this.#copies.spread(repository.catalog!, survey, work)
    if (this.#copies.isHeld(repository)) return
    const hasTargets = this.#parts.targets().length > 0
    const fault = hasTargets ? await this.#copies.sendOffsite(repository, work) : ofPeers
    if (hasTargets && fault === undefined) return
    throw failure(`${noRoom} on its node, and ${fault?.detail ?? 'no other node responds'}`, fault?.remedy)
  }
}
