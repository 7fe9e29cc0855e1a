import { awaitsLastBackup } from '../../../../core/backups/volume-release.ts'
import { type LocalVolume, nowhere } from '../../../../core/model/volumes.ts'
import { type Fault, faultOf, type Work } from '../work.ts'
import type { Parts } from './parts.ts'
import type { Peer } from './peers.ts'
import type { Surveyor } from './survey.ts'

/** After so many failures, the directory is set aside, where its owner can discard it. */
const attemptsMax = 3
const retryMs = 30_000
const patienceMs = 30_000

/** On one server: gives the volume of a deleted claim a last backup, and only then has it erased. */
export class Reclaimer {
  readonly #parts: Parts
  readonly #surveyor: Pick<Surveyor, 'take'>
  readonly #failed = new Map<string, { readonly count: number; readonly retryAt: number }>()

  constructor(parts: Parts, surveyor: Pick<Surveyor, 'take'>) {
    this.#parts = parts
    this.#surveyor = surveyor
  }

  async reclaimDue(work: Work): Promise<void> {
    const { peers, self, inventory, time } = this.#parts
    const due = (inventory.known ?? []).filter(awaitsLastBackup)
    for (const name of this.#failed.keys())
      if (!due.some((one) => one.name === name)) this.#failed.delete(name)
    if (due.length === 0) return
    const acting = peers.all.find((one) => one.isServer && one.isConnected && one.isReady && !one.isWitness)
    if (acting?.id !== self) return
    for (const volume of due)
      if (volume.node !== nowhere && time.now() >= (this.#failed.get(volume.name)?.retryAt ?? 0))
        await this.#reclaim(volume, work)
  }

  async #reclaim(volume: LocalVolume, work: Work): Promise<void> {
    const { peers, inventory } = this.#parts
    const peer = peers.find(volume.node)
    // A node that is out of the cluster keeps its directory.
    if (peer === undefined) return inventory.unguard(volume.name)
    if (!peer.isConnected) return
    const { nodes, directories } = await this.#surveyor.take()
    if (!nodes.some(({ id }) => id === peer.id)) return
    const found = directories.find((one) => one.peer.id === peer.id && one.path === volume.path)
    if (found?.stage === 'held') return
    if (found?.stage !== 'live' || (await this.#takeAway(volume, peer, work)))
      await inventory.unguard(volume.name)
  }

  /** The directory goes by a rename, so that no backup reads it while it is half erased. Returns whether it is gone. */
  async #takeAway({ name, path, claim }: LocalVolume, peer: Peer, work: Work): Promise<boolean> {
    const { peers, inventory, time, logger } = this.#parts
    const fault: Fault | undefined = await peers
      .ask(peer.id, 'backUp', { volumes: [name] }, work, patienceMs)
      .then(() => undefined, faultOf)
    work.signal.throwIfAborted()
    if (fault) {
      const count = (this.#failed.get(name)?.count ?? 0) + 1
      this.#failed.set(name, { count, retryAt: time.now() + retryMs })
      if (count < attemptsMax) return false
    }
    // Its owner may have retained it, or bound it again.
    const now = (await inventory.current())?.find((one) => one.name === name && one.path === path)
    if (now === undefined || !awaitsLastBackup(now)) return false
    await peers.ask(peer.id, 'settle', { path, step: 'set-aside', ...(!fault && { isMoved: false }) }, work)
    if (fault)
      logger.warn(
        { reason: 'VolumeBackupFailed' },
        `kept the data of the deleted claim ${claim} on ${peer.name}, because its last backup failed: ${fault.detail}`,
      )
    else await peers.ask(peer.id, 'settle', { path, step: 'discard' }, work)
    return true
  }
}
