import type { Codec } from '../model/codec.ts'
import { boolean, integer, list, ownState, pattern, text } from '../model/codec.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import type { MemberRecord } from '../model/member.ts'
import { hashCodec } from './manifest.ts'

// What a node's record shows of backups. Each field is JSON under its own key of `specKeys`, which every release passes on.

/** The last backup of the current epoch that a node holds. */
export interface ShownBackup {
  readonly id: Hash
  readonly epoch: number
  readonly serial: number
  readonly elapsedSeconds: number
  readonly takenAt: number
  /** Short digests of the operator keys that open it, and of the releases that were being rolled out. */
  readonly operators: string
  readonly releases: string
}

/** The outcome of a trial restore. */
export interface ShownTrial {
  readonly epoch: number
  /** Of the backup that was tried. */
  readonly elapsedSeconds: number
  /** Empty: it passed. */
  readonly fault: string
}

export interface ShownBackups {
  /** Missing on a node whose version has no backups. `catalogue` is the chunk that lists what it holds; empty: nothing. */
  readonly store?:
    | { readonly catalogue: Hash | ''; readonly hasRoom: boolean; readonly isTaking: boolean }
    | undefined
  readonly latest?: ShownBackup | undefined
  /** Asks these nodes to copy a backup. */
  readonly copy?: { readonly id: Hash; readonly to: readonly NodeSuffix[] } | undefined
  /** A random name for this node's request for a fresh backup. */
  readonly request?: string | undefined
  /** The requests that this server has tried to serve, and the backup; empty: it failed. */
  readonly answer?: { readonly id: Hash | ''; readonly requests: readonly string[] } | undefined
  /** Why this server's last backup failed. */
  readonly fault?: string | undefined
  /** Why its last off-site copy failed. */
  readonly offsiteFault?: string | undefined
  readonly trial?: ShownTrial | undefined
}

/** The `shortId` of a node. Three whole ids would not fit into one value. */
type NodeSuffix = NodeId

/** Requests that one answer can name. */
export const answeredMax = 12

const faultLengthMax = 150
const optionalHash = pattern(/^([0-9a-f]{64})?$/, 'a hash')
const request = pattern(/^[0-9a-f]{8}$/, 'a request')

export const shownTrialCodec: Codec<ShownTrial> = ownState({
  epoch: integer(),
  elapsedSeconds: integer(),
  fault: text(faultLengthMax),
})

const codecs: { readonly [Field in keyof ShownBackups]-?: Codec<ShownBackups[Field]> } = {
  store: ownState({ catalogue: optionalHash, hasRoom: boolean, isTaking: boolean }),
  latest: ownState({
    id: hashCodec,
    epoch: integer(),
    serial: integer(0, 2 ** 48),
    elapsedSeconds: integer(0, 2 ** 48),
    takenAt: integer(0, 2 ** 40),
    operators: text(12),
    releases: text(12),
  }),
  copy: ownState({ id: hashCodec, to: list(text(8), 8) }),
  request,
  answer: ownState({ id: optionalHash, requests: list(request, answeredMax) }),
  fault: text(faultLengthMax),
  offsiteFault: text(faultLengthMax),
  trial: shownTrialCodec,
}

const fields = Object.keys(codecs) as readonly (keyof ShownBackups)[]

/** The keys of `specKeys` that belong to backups. */
export const backupKeys: readonly string[] = fields.map(keyOf)

function keyOf(field: keyof ShownBackups): string {
  return `backup.${field}`
}

/** Other nodes reject a record with a longer value. */
const valueLengthMax = 256

/** These `specKeys`, with what they show of backups replaced. */
export function withBackups(
  specKeys: MemberRecord['specKeys'],
  shown: ShownBackups,
): MemberRecord['specKeys'] {
  const others = Object.entries(specKeys).filter(([key]) => !backupKeys.includes(key))
  const own = fields
    .filter((field) => shown[field] !== undefined)
    .map((field) => [keyOf(field), JSON.stringify(shown[field])] as const)
  return Object.fromEntries([...others, ...own.filter(([, value]) => value.length <= valueLengthMax)])
}

const known = new WeakMap<object, ShownBackups>()

/** What a record shows of backups. A field that cannot be read is left out. */
export function shownBackups({ specKeys }: Pick<MemberRecord, 'specKeys'>): ShownBackups {
  const shown = known.get(specKeys) ?? Object.fromEntries(fields.flatMap((field) => read(specKeys, field)))
  known.set(specKeys, shown)
  return shown
}

function read(specKeys: MemberRecord['specKeys'], field: keyof ShownBackups): readonly [string, unknown][] {
  const value = specKeys[keyOf(field)]
  try {
    return value === undefined ? [] : [[field, codecs[field].read(JSON.parse(value), '')]]
  } catch {
    return []
  }
}

/** A failure as one short line that JSON does not lengthen. */
export function faultText(message: string): string {
  const line = message
    .replaceAll(/[^ -~]+|["\\]/g, ' ')
    .replaceAll(/ +/g, ' ')
    .trim()
  return line.slice(0, faultLengthMax).replace(/\.$/, '') || 'unknown error'
}
