import { once } from 'node:events'
import type { LogFormat, RelayInit } from '../components/relay.ts'
import { createLogger, isStreamFault, startRelay } from '../components/relay.ts'
import { errorText } from '../errors/index.ts'

/** Options of `muster relay`. */
export interface RelayOptions extends Omit<RelayInit, 'logger'> {
  readonly logFormat: LogFormat
  readonly isVerbose: boolean
}

/** Runs the relay until the signal aborts. Throws if it cannot start. */
export async function runRelay(options: RelayOptions, signal: AbortSignal): Promise<void> {
  const logger = createLogger(options.isVerbose ? 'debug' : 'info', options.logFormat)
  process.removeAllListeners('uncaughtException').on('uncaughtException', (error) => {
    if (isStreamFault(error)) return logger.debug({ reason: 'StreamFault' }, errorText(error))
    logger.error({ reason: 'Uncaught' }, error.stack ?? error.message)
    process.exit(1)
  })
  const relay = await startRelay({ ...options, logger })
  const { port, relayKeys } = options
  const networks = relayKeys.length === 1 ? '1 network' : `${relayKeys.length} networks`
  logger.info({ reason: 'Started' }, `relaying for ${networks} on TCP and UDP port ${port}`)
  if (!signal.aborted) await once(signal, 'abort')
  await relay.stop()
}
