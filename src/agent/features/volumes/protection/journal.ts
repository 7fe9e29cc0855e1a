import type { VolumeIntent } from '../../../../api/volume-resources.ts'
import type { PersistentVolume, VolumePorts } from '../../../../components/volumes.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import { parseJson } from '../../../../core/model/json.ts'
import type { Fault } from '../work.ts'
import type { Taken } from './messages.ts'

/** What happens to one volume. */
export interface Item {
  readonly claim: string
  readonly template: PersistentVolume
  /** Left out for a new claim. Without `id`, that node does not respond. */
  readonly from?:
    | { readonly node: string; readonly path: string; readonly id?: NodeId | undefined }
    | undefined
  readonly path: string
  /** `live`: the directory at `from`. `disk`: the target already has it. Otherwise a backup. */
  readonly source: 'live' | 'disk' | Taken
  /** With `disk`: the replaced directory that is renamed to `path`. */
  readonly earlier?: string | undefined
}

/**
 * A move or a restore. No pod can use the new directories before `commit`, and none the old ones after it.
 *
 * ```
 *   copy ──▶ stop ──▶ commit ──▶ done
 *     └────────┴────▶ undo ───────▲
 * ```
 */
export interface Operation {
  readonly id: string
  readonly history: string
  readonly intent: Omit<VolumeIntent, 'credentials'>
  readonly phase: 'copy' | 'stop' | 'commit' | 'undo' | 'done'
  readonly to: { readonly id: NodeId; readonly name: string }
  readonly items: readonly Item[]
  /** If a node leaves: how long disruption budgets may keep its pods. */
  readonly drainMs?: number | undefined
  /** Both are sealed to the target. */
  readonly passwords: Readonly<Record<string, string>>
  readonly credentials: string
  /** The server that runs it. It counts `beat` up, and another one takes over if that stops. */
  readonly driver: NodeId
  readonly beat: number
  readonly message: string
  readonly fault?: Fault | undefined
  /** How the last few ended, for commands that are still asking. */
  readonly earlier: readonly { readonly id: string; readonly fault?: Fault | undefined }[]
}

/** The site's one current or last operation, in a ConfigMap. */
export class Journal {
  readonly #objects: VolumePorts['objects']

  constructor(objects: VolumePorts['objects']) {
    this.#objects = objects
  }

  async read(): Promise<Operation | undefined> {
    return parseJson((await this.#objects.journal()).text) as Operation | undefined
  }

  /** Compare and swap. `change` throws to leave it as it is. */
  async update(change: (current: Operation | undefined) => Operation): Promise<Operation> {
    for (;;) {
      const { text, version } = await this.#objects.journal()
      const next = change(parseJson(text) as Operation | undefined)
      if (await this.#objects.writeJournal(JSON.stringify(next), version)) return next
    }
  }
}

export function describe({ intent, items, to }: Operation): string {
  const claims = items.map(({ claim }) => claim).join(', ')
  return intent.action === 'move'
    ? `the move of ${claims} to ${to.name}`
    : `the restore of ${claims} on ${to.name}`
}
