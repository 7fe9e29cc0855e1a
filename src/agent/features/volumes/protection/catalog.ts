import { z } from 'zod'
import { inOrder } from '../../../../core/backups/volume-choice.ts'
import type { Crypto } from '../../../../core/model/crypto.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import { parseJson } from '../../../../core/model/json.ts'
import { directoryOf, directoryPattern, type VolumeShape } from '../../../../core/model/volumes.ts'
import { sha256 } from '../../../../system/sha256.ts'
import { failure } from '../work.ts'

export interface Snapshot {
  readonly id: string
  readonly takenAt: number
  /** Rises with each snapshot of the volume. 0.4.0 writes none. */
  readonly order?: number | undefined
  /** The seconds that its node had run. */
  readonly clock: number
  readonly bytes: number
  readonly directory: string
  /** `transit` only takes data to another node, and is no backup. */
  readonly kind: 'scheduled' | 'requested' | 'transit'
  /** The first pass of a move, which its target may be copying. */
  readonly isDraft?: boolean | undefined
}

/** What never changes in a restic repository. It has one volume and one writer, so no node can alter another's backups. */
export interface Origin {
  readonly owner: NodeId
  readonly volume: string
  readonly claim: string
  /** Its password as an age file in hex, for the owner and these operator keys. */
  readonly sealed: string
  readonly operators: readonly string[]
  /** The SHA-256 of restic's `config`. */
  readonly config: string
}

export interface CatalogContent extends Origin {
  readonly serial: number
  /** The site's network id: sites may share an off-site target, and operator keys. */
  readonly network: string
  readonly node: string
  readonly shape: VolumeShape
  /** The claim's hooks and other annotations for backups, encrypted with the password. */
  readonly settings?: string | undefined
  /** The oldest first. */
  readonly snapshots: readonly Snapshot[]
  /** The file that names all others. */
  readonly list: RepositoryFile
}

export type RepositoryFile = readonly [name: string, bytes: number]

/** A state of a repository, signed by its owner. With it, a holder verifies every file without the password. */
export interface Catalog extends CatalogContent {
  readonly id: string
  /** As it is stored and sent. */
  readonly signed: string
}

export const catalogBytesMax: number = 96 * 1_024
/** Enough for a repository of some terabytes. */
const listBytesMax = 32 * 1_024 * 1_024

const label = 'muster/volume-catalog/1'
const hash = z.string().regex(/^[0-9a-f]{64}$/)
const name = z.string().regex(/^[\w./-]{0,320}$/)
const count = z.int().min(0)

const words = z.record(z.string(), z.string()).optional()
const envelope = z.object({ text: z.string(), signature: z.string().regex(/^[0-9a-f]{128}$/) })
const content = z.object({
  owner: name,
  volume: name,
  claim: name,
  sealed: z.string().regex(/^[0-9a-f]+$/),
  operators: z.array(hash),
  config: hash,
  serial: count,
  network: name,
  node: name,
  shape: z.object({
    storageClass: name,
    capacity: name,
    accessModes: z.array(name).optional(),
    reclaimPolicy: name.optional(),
    labels: words,
    annotations: words,
  }),
  settings: z.base64().optional(),
  snapshots: z.array(
    z.object({
      id: hash,
      takenAt: count.max(2 ** 40),
      order: count.optional(),
      clock: count,
      bytes: count,
      directory: z.string().regex(directoryPattern),
      kind: z.enum(['scheduled', 'requested', 'transit']),
      isDraft: z.boolean().optional(),
    }),
  ),
  list: z.tuple([z.string().regex(/^lists\/[0-9a-f]{64}$/), count.max(listBytesMax)]),
})

export function repositoryId({ owner, volume, claim, sealed, config }: Origin): string {
  return sha256(JSON.stringify([owner, volume, claim, sealed, config])).slice(0, 32)
}

export function signCatalog(draft: CatalogContent, crypto: Crypto): Catalog {
  const text = JSON.stringify(content.parse(draft))
  const signature = Buffer.from(crypto.sign(label, { text })).toString('hex')
  return { ...draft, id: repositoryId(draft), signed: JSON.stringify({ text, signature }) }
}

/** Undefined unless it is well-formed, and signed by the owner that it names. */
export function readCatalog(signed: string, crypto: Crypto): Catalog | undefined {
  const { text = '', signature = '' } = envelope.safeParse(parseJson(signed)).data ?? {}
  const found = content.safeParse(parseJson(text)).data
  const isValid =
    found !== undefined &&
    signed.length <= catalogBytesMax &&
    found.snapshots.every(({ directory }) => directoryOf(directory).volume === found.volume) &&
    crypto.verify(found.owner, label, { text }, Buffer.from(signature, 'hex'))
  return isValid ? { ...found, id: repositoryId(found), signed } : undefined
}

export function requireCatalog(signed: string, crypto: Crypto): Catalog {
  const catalog = readCatalog(signed, crypto)
  if (catalog === undefined) throw failure('the catalog of the backup is damaged')
  return catalog
}

export function backupsIn({ snapshots }: Pick<Catalog, 'snapshots'>): readonly Snapshot[] {
  return inOrder(snapshots).filter(({ kind }) => kind !== 'transit')
}
