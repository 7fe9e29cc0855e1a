import { isStreamFault } from '../adapters/libp2p/stream-fault.ts'
import type { Logger } from '../adapters/log.ts'
import { errorText } from '../errors/index.ts'

/** libp2p can throw from a microtask when a stream ends at a bad moment, which is harmless. Any other error is fatal. */
export function exitOnUncaught(logger: Logger): void {
  process.removeAllListeners('uncaughtException').on('uncaughtException', (error) => {
    if (isStreamFault(error)) return logger.debug({ reason: 'StreamFault' }, errorText(error))
    logger.error({ reason: 'Uncaught' }, error.stack ?? error.message)
    process.exit(1)
  })
}
