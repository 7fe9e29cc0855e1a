import type { Logger } from '../components/index.ts'
import type { NodeStatus } from '../core/status/types.ts'

/** How often the waits are looked at. Shorter ones are no news. */
const lookIntervalMs = 5_000

/** Logs what the node waits for, each time that this changes: a silent log would look like a node that hangs. */
export class WaitLog {
  readonly #logger: Pick<Logger, 'info'>
  #said = ''

  constructor(logger: Pick<Logger, 'info'>) {
    this.#logger = logger
  }

  /** Looks again and again. The returned function ends that. */
  watch(status: () => NodeStatus): () => void {
    const looking = setInterval(() => this.look(status()), lookIntervalMs)
    return () => clearInterval(looking)
  }

  look({ waiting, ready }: Pick<NodeStatus, 'waiting' | 'ready'>): void {
    const [first] = waiting
    // The rest of the message may change all the time.
    const news =
      first === undefined
        ? ready && 'ready'
        : `${first.for} ${first.have}/${first.need} ${first.missing.join(' ')}`
    if (news === false || news === this.#said) return
    this.#said = news
    if (first === undefined)
      this.#logger.info({ reason: 'Ready' }, 'this node is ready, and waits for nothing')
    else this.#logger.info({ reason: 'Waiting' }, first.message)
  }
}
