import { z } from 'zod'
import type { OperationItem } from '../../../../api/site-resources.ts'
import type {
  SignedVolumeCommand,
  VolumeCheck,
  VolumeCommand,
  VolumeIntent,
  VolumeProposal,
  VolumeReceipt,
  VolumeSelection,
} from '../../../../api/volume-resources.ts'
import { repositoryFile } from '../../../../core/backups/volume-choice.ts'
import { directoryOf } from '../../../../core/model/volumes.ts'
import type { Fault } from '../work.ts'
import { type Stage, stages } from './directories.ts'
import { repositoriesMax } from './store.ts'

/** What a node tells about its disk. */
export interface Report {
  readonly spareBytes: number
  readonly directories: readonly {
    readonly path: string
    readonly stage: Stage
    readonly bytes?: number | undefined
    readonly isFilling: boolean
    readonly fault?: Fault | undefined
  }[]
  /** The names of directories that it knows of only from a bucket. */
  readonly later?: readonly string[] | undefined
  readonly repositories: readonly {
    readonly id: string
    readonly serial: number
    readonly isDamaged?: boolean | undefined
    /** It counts as damaged only because its packs are elsewhere. */
    readonly isSlim?: boolean | undefined
    readonly isImported?: boolean | undefined
    /** When the last backup at each off-site target, and on an operator's computer, was taken. */
    readonly offsite: Readonly<Record<string, number>>
  }[]
}

/** A snapshot, and the signed catalog that names it. */
export interface Taken {
  readonly catalog: string
  readonly snapshot: string
}

/** Requests and responses of `/muster/volumes/1` (docs/internals/volumes.md). */
export interface Messages {
  report: [null, Report]
  catalog: [{ id: string }, string]
  /** The range under which the chunk exchange serves a file. A node of 0.5.0 offers one only with `takesRanges`. */
  offer: [{ id: string; name: string; takesRanges?: boolean | undefined }, string]
  hold: [{ catalog: string }, null]
  /** Returns whether the copy is on another machine. */
  receipt: [VolumeReceipt, boolean]
  backUp: [{ volumes: readonly string[] }, readonly Taken[]]
  verify: [{ volume: string; credentials?: VolumeIntent['credentials'] }, readonly VolumeCheck[]]
  /** A part of a held directory's archive in base64, for the node that `send` has named. Empty at its end. */
  read: [{ path: string; part: number }, string]
  // From servers only.
  /** Lets a node `read` a directory once it is held. Returns its size. */
  send: [{ path: string; reader: string }, number]
  /** Stages a directory by `read`. Unless `isFinal`, it only checks that it could. */
  receive: [{ path: string; from: { id: string; path: string }; bytes: number; isFinal: boolean }, null]
  draft: [{ path: string }, Taken]
  /** Takes directories from their pods, and backs them up if asked. null: a pod still has one. */
  release: [{ paths: readonly string[]; isSaved: boolean }, readonly Taken[] | null]
  share: [{ id: string; reader: string }, string]
  stage: [Taken & { path: string; password: string; credentials: string; isFinal: boolean }, null]
  /** Decrypts the `settings` of a catalog. */
  settings: [{ settings: string; password: string }, Readonly<Record<string, string>>]
  /** `earlier`: the replaced directory that `place` gives this path. */
  settle: [
    {
      path: string
      earlier?: string | undefined
      step: 'place' | 'set-aside' | 'unstage' | 'discard'
      /** With `set-aside`: the target has placed all of this directory's data. Left out if this node took part in no operation. */
      isMoved?: boolean | undefined
    },
    null,
  ]
  // To servers only.
  propose: [VolumeIntent, VolumeProposal]
  command: [SignedVolumeCommand, null]
  follow: [{ id: string }, null]
  running: [null, readonly OperationItem[]]
  /** Moves a volume off the node that asks. Without a claim, it waits for those on their way there. */
  evacuate: [{ claim?: string | undefined; drainMs: number }, null]
}

export type Kind = keyof Messages

const text = z.string()
const id = text.regex(/^[0-9a-f]{32}$/)
const claim = text.regex(/^[a-z0-9-]{1,63}\/[a-z0-9][a-z0-9.-]{0,252}$/)
const path = text.refine(
  (one) => one.startsWith('/') && !one.includes('/../') && directoryOf(one).volume !== '',
)
const taken = z.object({ catalog: text, snapshot: text })
const none = z.null()

export const faultSchema: z.ZodType<Fault> = z.object({
  detail: text.max(4_000),
  remedy: text.max(1_000).optional(),
})

const intent = z.object({
  action: z.enum(['move', 'restore', 'recover']),
  claims: z.array(claim).min(1),
  to: text.optional(),
  at: z.int().optional(),
  fromVolume: text.optional(),
  fromNode: text.optional(),
  newClaim: claim.optional(),
  credentials: z
    .object({ accessKeyId: text, secretAccessKey: text, sessionToken: text.optional() })
    .optional(),
})

const backup = z.object({
  claim,
  volume: text,
  takenAt: z.int(),
  order: z.int().optional(),
  bytes: z.int(),
  node: text,
  places: z.array(text),
  repository: id,
  snapshot: text,
  directory: text,
})

const change = z.object({
  claim,
  from: text,
  isForced: z.boolean(),
  backup: backup.optional(),
  signer: z.object({ id: text, state: z.enum(['reachable', 'unreachable', 'banned', 'unknown']) }).optional(),
  directory: z.object({ path, isEarlier: z.boolean() }).optional(),
  sealed: text.optional(),
})

const report = z.object({
  spareBytes: z.number(),
  directories: z.array(
    z.object({
      path,
      stage: z.enum(stages),
      bytes: z.int().optional(),
      isFilling: z.boolean(),
      fault: faultSchema.optional(),
    }),
  ),
  later: z.array(text).optional(),
  repositories: z
    .array(
      z.object({
        id,
        serial: z.int(),
        isDamaged: z.boolean().optional(),
        isSlim: z.boolean().optional(),
        isImported: z.boolean().optional(),
        offsite: z.record(text.max(16), z.int()),
      }),
    )
    .max(repositoriesMax),
})

export const schemas: {
  readonly [K in Kind]: readonly [z.ZodType<Messages[K][0]>, z.ZodType<Messages[K][1]>]
} = {
  report: [none, report],
  catalog: [z.object({ id }), text],
  offer: [
    z.object({ id, name: text.regex(repositoryFile), takesRanges: z.boolean().optional() }),
    text.regex(/^[0-9a-f]{64}$/),
  ],
  hold: [z.object({ catalog: text }), none],
  receipt: [z.object({ id, snapshot: text, path: text }), z.boolean()],
  backUp: [z.object({ volumes: z.array(text) }), z.array(taken)],
  verify: [
    z.object({ volume: text, credentials: intent.shape.credentials }),
    z.array(z.object({ claim, place: text, files: z.int(), repaired: z.int() })),
  ],
  read: [z.object({ path, part: z.int() }), text],
  send: [z.object({ path, reader: text }), z.int()],
  receive: [
    z.object({ path, from: z.object({ id: text, path }), bytes: z.int(), isFinal: z.boolean() }),
    none,
  ],
  draft: [z.object({ path }), taken],
  release: [z.object({ paths: z.array(path), isSaved: z.boolean() }), z.array(taken).nullable()],
  share: [z.object({ id, reader: text }), text],
  stage: [taken.extend({ path, password: text, credentials: text, isFinal: z.boolean() }), none],
  settings: [z.object({ settings: text, password: text }), z.record(text.startsWith('muster/backup'), text)],
  settle: [
    z.object({
      path,
      earlier: path.optional(),
      step: z.enum(['place', 'set-aside', 'unstage', 'discard']),
      isMoved: z.boolean().optional(),
    }),
    none,
  ],
  propose: [
    intent,
    z.object({ digest: text, to: text, toId: text, changes: z.array(change), running: id.optional() }),
  ],
  command: [z.object({ text, signer: text, signature: text.regex(/^[0-9a-f]{128}$/) }), none],
  follow: [z.object({ id }), none],
  running: [
    none,
    z.array(
      z.object({
        kind: z.literal('volume'),
        title: text,
        phase: text,
        nodes: z.array(text),
        namespaces: z.array(text),
        message: text.optional(),
        signer: text.optional(),
      }),
    ),
  ],
  evacuate: [z.object({ claim: claim.optional(), drainMs: z.number() }), none],
}

export const commandSchema: z.ZodType<VolumeCommand> = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('start'), id, intent, digest: text, passwords: z.record(id, text) }),
  z.object({ kind: z.literal('cancel'), id }),
  z.object({ kind: z.literal('discard'), node: text, path }),
])

export const selectionSchema: z.ZodType<VolumeSelection> = z.strictObject({
  claims: z.array(claim).optional(),
  namespace: text.optional(),
})
