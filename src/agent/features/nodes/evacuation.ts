import { messageOf } from '../../../errors/index.ts'
import { type Evacuator, faultOf, type Work } from '../volumes/work.ts'

/** Runs the work on a leaving node's volumes in the background. */
export class Evacuation {
  readonly #stop = new AbortController()
  readonly #volumes: Evacuator
  phase: 'new' | 'busy' | 'moved' | 'over' = 'new'
  message = 'Moving its volumes.'
  /** Once it is over: a warning for each volume that stays. */
  stranded: readonly string[] = []
  /** Why a volume that has to move may not have. */
  fault: string | undefined

  constructor(volumes: Evacuator) {
    this.#volumes = volumes
  }

  /** Before the drain. `finish` reports what is left. */
  move(onEnd: () => void): void {
    void Promise.allSettled([this.#volumes.move(this.#begin('Moving its volumes'))]).then(([result]) => {
      if (result.status === 'rejected') this.fault = faultOf(result.reason).detail
      this.phase = 'moved'
      if (!this.#stop.signal.aborted) onEnd()
    })
  }

  /** After the drain, or without one. */
  finish(): void {
    void this.#volumes
      .finish(this.#begin('Saving the volumes that stay'))
      .catch((error: unknown) => {
        this.fault = faultOf(error).detail
        return [`this may strand local volumes: ${messageOf(error)}`]
      })
      .then((stranded) => {
        this.stranded = stranded
        this.phase = 'over'
      })
  }

  /** A move that has begun goes on. */
  cancel(): void {
    this.#stop.abort()
  }

  #begin(title: string): Work {
    this.phase = 'busy'
    return { signal: this.#stop.signal, report: (text) => void (this.message = `${title}: ${text}.`) }
  }
}
