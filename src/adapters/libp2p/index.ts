export { plainNoise } from './handshakes.ts'
export { createNetwork } from './network.ts'
export type { HandshakeKeys, NetworkInit } from './settings.ts'
export { isStreamFault } from './stream-fault.ts'
