import { dirname } from 'node:path'
import { z } from 'zod'
import type { OperationItem } from '../../../../api/site-resources.ts'
import type { VolumeIntent } from '../../../../api/volume-resources.ts'
import type { PersistentVolume, VolumePorts } from '../../../../components/volumes.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import { isObject, parseJson } from '../../../../core/model/json.ts'
import type { ClaimMarks } from '../../../../core/model/volumes.ts'
import { failure, type Fault } from '../work.ts'
import type { Taken } from './messages.ts'

/** What happens to one volume. */
export interface Item {
  readonly claim: string
  readonly template: PersistentVolume
  /** For a claim that is created again. */
  readonly marks?: ClaimMarks | undefined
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
  /** 0.4.0 writes none. It rises only if an older server must not run the operation. */
  readonly format?: 1 | undefined
  /** The operator key. A node that leaves needs none. */
  readonly signer?: string | undefined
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

const word = z.string()
const fault = z.looseObject({ detail: word, remedy: word.optional() }).optional()

/** Unknown fields are kept, because a newer server may take the operation over. */
const stored: z.ZodType<Operation> = z.looseObject({
  format: z.literal(1).optional(),
  signer: word.optional(),
  id: word,
  history: word,
  intent: z.looseObject({ action: z.enum(['move', 'restore', 'recover']), claims: z.array(word) }),
  phase: z.enum(['copy', 'stop', 'commit', 'undo', 'done']),
  to: z.looseObject({ id: word, name: word }),
  items: z.array(
    z.looseObject({
      claim: word,
      template: z.custom<PersistentVolume>(isObject),
      from: z.looseObject({ node: word, path: word, id: word.optional() }).optional(),
      path: word,
      source: z.union([z.enum(['live', 'disk']), z.looseObject({ catalog: word, snapshot: word })]),
      earlier: word.optional(),
    }),
  ),
  drainMs: z.number().optional(),
  passwords: z.record(word, word),
  credentials: word,
  driver: word,
  beat: z.int(),
  message: word,
  fault,
  earlier: z.array(z.looseObject({ id: word, fault })),
})

function decode(text: string): Operation | undefined {
  if (text === '') return undefined
  const { data } = stored.safeParse(parseJson(text))
  if (data) return data
  throw failure(
    'the ConfigMap kube-system/muster-volume-operation is damaged, or was written by a newer muster',
    'Upgrade this node. If no volume is moving, you can delete the ConfigMap instead.',
  )
}

/** The site's one current or last operation, in a ConfigMap. */
export class Journal {
  readonly #objects: VolumePorts['objects']

  constructor(objects: VolumePorts['objects']) {
    this.#objects = objects
  }

  async read(): Promise<Operation | undefined> {
    return decode((await this.#objects.journal()).text)
  }

  async running(): Promise<readonly OperationItem[]> {
    const operation = await this.read()
    if (operation === undefined || operation.phase === 'done') return []
    const { phase, message, signer, items } = operation
    const namespaces = [...new Set(items.map(({ claim }) => dirname(claim)))]
    return [
      {
        kind: 'volume',
        title: describe(operation),
        phase,
        nodes: nodesOf(operation),
        namespaces,
        message,
        signer,
      },
    ]
  }

  /** Compare and swap. `change` throws to leave it as it is. */
  async update(change: (current: Operation | undefined) => Operation): Promise<Operation> {
    for (;;) {
      const { text, version } = await this.#objects.journal()
      const next = change(decode(text))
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

/** The names of the nodes that it needs. A dead source is not among them. */
export function nodesOf({ to, items }: Pick<Operation, 'to' | 'items'>): readonly string[] {
  return [...new Set([...items.flatMap(({ from }) => (from?.id ? from.node : [])), to.name])]
}
