/** From the most to the least detailed. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

/** Default settings of a machine. Those of the cluster are in `defaultSpec`. */
export const defaults: {
  readonly port: number
  readonly overlayPort: number
  readonly relayRate: string
  readonly k3sPath: string
  readonly evictAfterMs: number
  readonly stateDirectory: string
  readonly socket: string
  readonly logLevel: LogLevel
} = {
  port: 4_710,
  overlayPort: 4_711,
  relayRate: '250Mbit',
  k3sPath: '/usr/local/bin/k3s',
  evictAfterMs: 15_000,
  stateDirectory: '/var/lib/muster',
  socket: '/run/muster/agent.sock',
  logLevel: 'info',
}
