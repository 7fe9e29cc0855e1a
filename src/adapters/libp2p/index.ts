export { plainNoise } from './handshakes.ts'
export { createNetwork } from './network.ts'
export type { OperatorGate } from './operator-sessions.ts'
export type { NetworkHooks } from './network.ts'
export type {
  NetworkComponents,
  NetworkInit,
  HandshakeKeys,
  NetworkLimits,
  NetworkLogger,
} from './settings.ts'
export { isStreamFault } from './stream-fault.ts'
