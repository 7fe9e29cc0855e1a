import type { Message } from '../../src/core/model/message.ts'
import type { NodeInit } from '../../src/core/node.ts'
import type { Core } from '../world/core.ts'
import * as previous from './muster-0-5-0.js'

/** A released core, with its codec. */
interface ReleasedCore {
  readonly version: string
  readonly level: number
  /** Version of the firewall rules that it writes, and expects to find. */
  readonly rulesVersion: number
  readonly ClusterNode: new (init: NodeInit) => Core
  readonly encodeMessage: (message: Message) => Uint8Array
  readonly decodeMessage: (encoded: Uint8Array) => Message
}

/** The version of muster on a simulated machine. */
export type MusterVersion = 'previous' | 'current'

/** The last release, which runs beside the current core. */
export const previousCore: ReleasedCore = { ...previous, version: '0.5.0', level: 5, rulesVersion: 4 }
