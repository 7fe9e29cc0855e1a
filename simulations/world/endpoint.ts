import type { NodeId } from '../../src/core/model/ids.ts'
import type { Message } from '../../src/core/model/message.ts'
import type { NetworkEvent, RefusalCode } from '../../src/core/ports.ts'
import type { MusterVersion } from '../releases/versions.ts'

/** What the network knows of a machine. */
export interface Endpoint {
  readonly index: number
  /** Identity under which it runs; undefined: it is off. */
  readonly id: NodeId | undefined
  /** Counts starts and stops: what was on its way to an earlier start is dropped. */
  readonly boots: number
  /** Version of the protocol that its agent speaks. */
  readonly version: number
  readonly release: MusterVersion
  /** The secrets of the network in hex, as its agent chooses them at its start: the present one first. */
  readonly secrets: readonly string[]
  push(event: NetworkEvent): void
}

/** Where a machine is found. */
export function addressOf(index: number): string {
  return `/ip4/10.77.${index >> 8}.${index & 255}/tcp/7946`
}

/** What the network reports to the world, and asks of it. */
export interface NetworkTold {
  sent(serial: number, from: number, to: number, message: Message, addressee: NodeId): void
  delivered(serial: number, from: number, to: number, message: Message): void
  dropped(serial: number, from: number, to: number, why: string): void
  refused(index: number, peer: NodeId, code: RefusalCode): void
  admitted(index: number, peer: NodeId): void
  /** Whether one is a server, the other an agent that can use another server, and they are not both voters. */
  hasChoice(a: number, b: number): boolean
}
