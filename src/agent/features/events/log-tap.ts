import type { Logger } from '../../../components/index.ts'
import { kindOf } from './catalogue.ts'

type Listener = (reason: string, message: string) => void

/** Passes on the log lines that are events. Those from before there is a listener are kept for it. */
export class LogTap {
  readonly logger: Logger
  readonly #early: Parameters<Listener>[] = []
  #listener: Listener = (...line) => void this.#early.push(line)

  constructor(inner: Logger) {
    const tapped =
      (level: 'info' | 'warn' | 'error'): Logger['info'] =>
      (fields, message) => {
        inner[level](fields, message)
        const reason = 'reason' in fields ? String(fields.reason) : ''
        if (kindOf(reason).isLogged === true) this.#listener(reason, message)
      }
    this.logger = {
      debug: (fields, message) => inner.debug(fields, message),
      info: tapped('info'),
      warn: tapped('warn'),
      error: tapped('error'),
    }
  }

  listen(listener: Listener): void {
    this.#listener = listener
    for (const line of this.#early.splice(0)) listener(...line)
  }
}
