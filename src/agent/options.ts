import type { LogFormat } from '../components/index.ts'
import type { ConfigPlaces } from './own-config.ts'

/** Options of `muster agent`. */
export interface AgentOptions extends ConfigPlaces {
  /** Path of the k3s binary; undefined: as configured. */
  readonly k3sPath: string | undefined
  /** What runs k3s: systemd, or the agent itself with plain processes. */
  readonly services: 'systemd' | 'process'
  readonly logFormat: LogFormat
  /** The command that starts `muster`, for the forwarder's process. Without it, this process forwards the packets. */
  readonly program?: readonly string[]
  /** Called whenever the agent has started. */
  readonly onStarted?: () => void
}
