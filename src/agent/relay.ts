import type { LogFormat, RelayInit } from '../components/relay.ts'
import { createLogger, startRelay } from '../components/relay.ts'
import { exitOnUncaught } from '../components/uncaught.ts'
import { aborted } from '../system/time.ts'

/** Options of `muster relay`. */
export interface RelayOptions extends Omit<RelayInit, 'logger'> {
  readonly logFormat: LogFormat
  readonly isVerbose: boolean
}

/** Runs the relay until the signal aborts. Throws if it cannot start. */
export async function runRelay(options: RelayOptions, signal: AbortSignal): Promise<void> {
  const logger = createLogger(options.isVerbose ? 'debug' : 'info', options.logFormat)
  exitOnUncaught(logger)
  const relay = await startRelay({ ...options, logger })
  const { port, relayKeys } = options
  const networks = relayKeys.length === 1 ? '1 network' : `${relayKeys.length} networks`
  logger.info({ reason: 'Started' }, `relaying for ${networks} on TCP and UDP port ${port}`)
  await aborted(signal)
  await relay.stop()
}
