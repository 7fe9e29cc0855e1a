import type { Logger } from '../../../components/index.ts'
import type { NodeStatus } from '../../../core/status/types.ts'

/** Logs what the node is waiting for whenever that changes: a silent log would look like a hung node. */
export class WaitLog {
  readonly #logger: Pick<Logger, 'info'>
  #lastKey = ''

  constructor(logger: Pick<Logger, 'info'>) {
    this.#logger = logger
  }

  observe({ waiting, ready }: Pick<NodeStatus, 'waiting' | 'ready'>): void {
    const [first] = waiting
    // The rest of the message may change all the time.
    const key =
      first === undefined
        ? ready && 'ready'
        : `${first.for} ${first.have}/${first.need} ${first.missing.join(' ')}`
    if (key === false || key === this.#lastKey) return
    this.#lastKey = key
    if (first === undefined) this.#logger.info({ reason: 'Ready' }, 'this node is ready')
    else this.#logger.info({ reason: 'Waiting' }, first.message)
  }
}
