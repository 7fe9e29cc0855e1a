import type { ChangeAction } from '../config/index.ts'
import type { NodeId } from '../core/model/ids.ts'
import type { NodeRole } from '../core/model/plan.ts'
import type { DiskClass } from '../core/model/shown-machine.ts'
import type { Hardware } from '../system/hardware.ts'
import type { Resource } from './resources.ts'

/** What a node says of its machine. */
export interface MachineReport {
  /** What rules can match. */
  readonly hardware: Hardware
  /** The names of the rules under `machines:` that do. */
  readonly rules: readonly string[]
  /** Its configuration files with settings, besides the site's, and a hash of those settings. */
  readonly ownFiles: readonly { readonly name: string; readonly digest: string }[]
  /** Whether those change accounts by stages or commands. */
  readonly hasOwnAccounts: boolean
  /** What it needs for edits of those files that are not in effect yet. */
  readonly pending: ChangeAction
}

export interface HardwareItem {
  readonly nodeId: NodeId
  readonly name: string
  readonly role: NodeRole
  readonly witness: boolean
  /** Its model, serial number and location, also while it is offline; empty if unknown. */
  readonly description: string
  /** Empty if the node is offline and has not been seen. */
  readonly disk: DiskClass | ''
  /** Its address from `muster.lan`, or empty. */
  readonly lan: string
  /** Null if the node does not respond, or runs a muster older than 0.6.0. */
  readonly report: MachineReport | null
}

export interface HardwareList extends Resource<'HardwareList'> {
  readonly items: readonly HardwareItem[]
}

/** The configuration files of one node, besides the site's. */
export interface OwnConfigResource extends Resource<'OwnConfig'> {
  readonly hardware: Hardware
  /** In the order in which they count. */
  readonly files: readonly {
    readonly name: string
    readonly text: string
    readonly isBeforeSiteFile: boolean
  }[]
}

export interface LocateRequest {
  /** From 0, which ends the signal, to 255. */
  readonly seconds: number
}

export interface LocateResource extends Resource<'Locate'> {
  /** As in `HardwareItem`. */
  readonly description: string
  /** What beeps or blinks now, such as `the speaker`. Empty if the hardware has no way. */
  readonly signals: readonly string[]
}
