import type { Hash, NodeId } from '../core/model/ids.ts'
import type { Resource } from './resources.ts'

/** Which machines a boot server installs. */
export interface NetbootTerms {
  /** How many get the configuration. */
  readonly machines: number
  /** For how long. */
  readonly seconds: number
  /** Only machines with these MAC addresses, in lower case with colons; empty: any. */
  readonly macs: readonly string[]
}

/** Opens a window for network boot on one node. */
export interface NetbootRequest {
  readonly terms: NetbootTerms
  /** The network interface to serve on; empty: the node's only one. */
  readonly interface: string
  /** Replaces the one in the configuration; empty: none. */
  readonly voucher: string
  /** The public operator key, in hexadecimal. */
  readonly signer: string
  /** In hexadecimal, of `{networkId, nodeId, nonce, terms}` under the label `muster/netboot/1`. */
  readonly signature: string
}

/** A machine that has asked a boot server. */
export interface NetbootMachine {
  readonly mac: string
  /** `served`: it has got the configuration. */
  readonly state: 'booting' | 'served' | 'ignored'
  readonly detail: string
}

/** A window for network boot, open or not. */
export interface NetbootWindow {
  readonly terms: NetbootTerms
  /** Why it has closed; empty while it is open. */
  readonly closed: string
  readonly secondsLeft: number
  readonly interface: string
  readonly address: string
  /** Of the image. */
  readonly version: string
  readonly architecture: 'x86_64' | 'aarch64'
  readonly machines: readonly NetbootMachine[]
}

/** Network boot on one node. */
export interface NetbootResource extends Resource<'Netboot'> {
  readonly networkId: Hash
  readonly nodeId: NodeId
  /** A signature that covers it opens one window. */
  readonly nonce: string
  /** The latest since the agent started. */
  readonly window: NetbootWindow | null
}
