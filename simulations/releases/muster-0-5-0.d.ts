import type { Message } from '../../src/core/model/message.ts'
import type { NodeInit } from '../../src/core/node.ts'
import type { Core } from '../world/core.ts'

// The core of muster 0.5.0 as it was released (commit 19e99ed, bundled from src/core/node.ts and src/core/model/wire.ts).
// Machines with it live beside machines of today in simulated sites.

export declare const ClusterNode: new (init: NodeInit) => Core
export declare const encodeMessage: (message: Message) => Uint8Array
export declare const decodeMessage: (encoded: Uint8Array) => Message
