import { type LocalVolume, nowhere } from '../../../../core/model/volumes.ts'
import { type Evacuator, faultOf, type Work } from '../work.ts'
import type { Parts } from './parts.ts'

/** Two nodes that cannot be cordoned must not pass a volume to and fro forever. */
const movesMax = 4
/** A move may fail for a passing reason, and the node takes the volume with it. */
const attemptsMax = 2

interface DepartureInit extends Pick<Parts, 'inventory' | 'peers'> {
  /** Without a claim, it only waits for a volume that is on its way here. */
  readonly evacuate: (claim: string | undefined, work: Work) => Promise<unknown>
  /** Throws unless the backup has a copy elsewhere. */
  readonly backUp: (volume: LocalVolume, work: Work) => Promise<void>
}

/** Moves the volumes off this node. Another node that leaves may bring more meanwhile, or bring one back. */
export class Departure implements Evacuator {
  readonly #init: DepartureInit
  readonly #tried: LocalVolume[] = []
  readonly #faults = new Map<string, string>()
  #isMoving = false

  constructor(init: DepartureInit) {
    this.#init = init
  }

  async move(work: Work): Promise<void> {
    const { peers, evacuate } = this.#init
    const isDue = ({ name, node, path }: LocalVolume): boolean => {
      const tries = this.#tried.filter((one) => one.name === name)
      return (
        node === peers.own?.name &&
        tries.length < movesMax &&
        tries.filter((one) => one.path === path).length < attemptsMax
      )
    }
    this.#isMoving = true
    for (;;) {
      const next = (await this.#list()).find(isDue)
      if (next === undefined) return
      this.#tried.push(next)
      await evacuate(next.claim, work).catch((error: unknown) => {
        work.signal.throwIfAborted()
        this.#faults.set(next.name, faultOf(error).detail)
      })
    }
  }

  async finish(work: Work): Promise<readonly string[]> {
    const { inventory, peers, evacuate, backUp } = this.#init
    if (this.#isMoving && (await inventory.current())) {
      await evacuate(undefined, work).catch(() => work.signal.throwIfAborted())
      await this.move(work)
    }
    const warnings: string[] = []
    for (const volume of await this.#list()) {
      const { name, node, claim } = volume
      const fault = this.#faults.get(name)
      if (node === peers.own?.name) {
        const saved = await backUp(volume, work).then(
          () => `\`muster volume move ${claim}\` brings it back from the backup that was just taken`,
          (error: unknown) => `Its last backup failed: ${faultOf(error).detail}`,
        )
        const cause = fault ?? (this.#isMoving ? 'it has not moved' : 'k3s is not ready on this node')
        warnings.push(`this strands the volume ${claim}: ${cause}. ${saved}.`)
      } else if (fault !== undefined && (node === nowhere || !peers.find(node)?.isConnected))
        warnings.push(`this may strand the volume ${claim}, whose move has not ended: ${fault}.`)
    }
    return warnings
  }

  async #list(): Promise<readonly LocalVolume[]> {
    const { inventory } = this.#init
    return ((await inventory.current()) ?? inventory.known ?? []).filter(
      ({ shape, isEphemeral }) => shape && !isEphemeral,
    )
  }
}
