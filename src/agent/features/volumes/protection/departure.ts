import { type LocalVolume, nowhere } from '../../../../core/model/volumes.ts'
import { type Evacuator, failure, faultOf, type Work } from '../work.ts'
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
  readonly mustMove?: (claim: string) => boolean
}

/** Moves the volumes off this node. Another node that leaves may bring more meanwhile, or bring one back. */
export class Departure implements Evacuator {
  readonly #init: DepartureInit
  readonly #tried: LocalVolume[] = []
  readonly #faults = new Map<string, string>()
  #isMoving = false
  /** The volumes that end with their pods. The cluster forgets that once the drain has ended their claims. */
  readonly ephemeral: Set<string> = new Set()

  constructor(init: DepartureInit) {
    this.#init = init
  }

  async move(work: Work): Promise<void> {
    const { peers, evacuate, mustMove } = this.#init
    const isDue = ({ name, path }: LocalVolume): boolean => {
      const tries = this.#tried.filter((one) => one.name === name)
      return tries.length < movesMax && tries.filter((one) => one.path === path).length < attemptsMax
    }
    this.#isMoving = true
    for (;;) {
      const own = (await this.#list()).filter(({ node }) => node === peers.own?.name)
      const stuck = own.find((one) => !isDue(one) && mustMove?.(one.claim))
      if (stuck) throw this.#refusal(stuck)
      const next = own.find(isDue)
      if (next === undefined) return
      this.#tried.push(next)
      await evacuate(next.claim, work).catch((error: unknown) => {
        work.signal.throwIfAborted()
        this.#faults.set(next.name, faultOf(error).detail)
      })
    }
  }

  async finish(work: Work): Promise<readonly string[]> {
    const { inventory, peers, evacuate, backUp, mustMove } = this.#init
    if (this.#isMoving && (await inventory.current())) {
      await evacuate(undefined, work).catch(() => work.signal.throwIfAborted())
      await this.move(work)
    }
    const warnings: string[] = []
    for (const volume of await this.#list()) {
      const { name, node, claim } = volume
      const fault = this.#faults.get(name)
      const isHere = node === peers.own?.name
      const isUnderWay = fault !== undefined && (node === nowhere || !peers.find(node)?.isConnected)
      if ((isHere || isUnderWay) && mustMove?.(claim)) throw this.#refusal(volume)
      if (isHere) {
        const saved = await backUp(volume, work).then(
          () => `\`muster volume move ${claim}\` brings it back from the backup that was just taken`,
          (error: unknown) => `Its last backup failed: ${faultOf(error).detail}`,
        )
        warnings.push(`this strands the volume ${claim}: ${this.#causeOf(name)}. ${saved}.`)
      } else if (isUnderWay)
        warnings.push(`this may strand the volume ${claim}, whose move has not ended: ${fault}.`)
    }
    return warnings
  }

  #causeOf(name: string): string {
    return this.#faults.get(name) ?? (this.#isMoving ? 'it has not moved' : 'k3s is not ready on this node')
  }

  #refusal({ name, claim }: LocalVolume): Error {
    return failure(`the volume ${claim} cannot move: ${this.#causeOf(name)}`)
  }

  async #list(): Promise<readonly LocalVolume[]> {
    const { inventory } = this.#init
    const all = (await inventory.current()) ?? inventory.known ?? []
    for (const { name, isEphemeral } of all) if (isEphemeral) this.ephemeral.add(name)
    return all.filter(({ name, shape }) => shape && !this.ephemeral.has(name))
  }
}
