import { messageOf } from '../../../errors/index.ts'
import type { VolumesFeature } from '../volumes/index.ts'

/** Moves a node's volumes away before it is drained to leave. A failure does not keep it from leaving. */
export class Evacuation {
  readonly #stop = new AbortController()
  isOver = true
  /** What it waits for or, once it is over, which volumes are left. */
  message = ''

  constructor(evacuate: VolumesFeature['evacuate'] | undefined, onEnd: () => void) {
    const { signal } = this.#stop
    const moved = evacuate?.({
      signal,
      report: (message) => void (this.message = `Moving its volumes: ${message}.`),
    })
    if (moved === undefined) return
    this.isOver = false
    this.message = 'Moving its volumes.'
    void moved.catch(messageOf).then((message) => {
      this.message = message
      this.isOver = true
      if (!signal.aborted) onEnd()
    })
  }

  /** A move that has begun goes on. */
  cancel(): void {
    this.#stop.abort()
  }
}
