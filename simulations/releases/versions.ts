import type { Message } from '../../src/core/model/message.ts'
import type { NodeInit } from '../../src/core/node.ts'
import type { Core } from '../world/core.ts'
import * as first from './muster-0-1-0.js'
import * as second from './muster-0-2-0.js'
import * as third from './muster-0-3-0.js'
import * as fourth from './muster-0-4-0.js'
import * as fifth from './muster-0-5-0.js'

/** A released core, with its codec. */
interface ReleasedCore {
  readonly level: number
  /** Version of the firewall rules that it writes, and expects to find. */
  readonly rulesVersion: number
  readonly ClusterNode: new (init: NodeInit) => Core
  readonly encodeMessage: (message: Message) => Uint8Array
  readonly decodeMessage: (encoded: Uint8Array) => Message
}

/** The version of muster on a simulated machine. */
export type MusterVersion = '0.1.0' | '0.2.0' | '0.3.0' | '0.4.0' | '0.5.0' | 'current'

/** The releases that run beside the current core. */
export const released: Readonly<Record<Exclude<MusterVersion, 'current'>, ReleasedCore>> = {
  '0.1.0': { ...first, level: 1, rulesVersion: 2 },
  '0.2.0': { ...second, level: 2, rulesVersion: 3 },
  '0.3.0': { ...third, level: 3, rulesVersion: 4 },
  '0.4.0': { ...fourth, level: 4, rulesVersion: 4 },
  '0.5.0': { ...fifth, level: 5, rulesVersion: 4 },
}

const versions: readonly string[] = [...Object.keys(released), 'current']

/** Whether a version is this one, or a later one. */
export function isAtLeast(version: MusterVersion, least: MusterVersion): boolean {
  return versions.indexOf(version) >= versions.indexOf(least)
}
