import type { VolumeBackup } from '../../../../api/volume-resources.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import { directoryOf, type VolumeDirectory } from '../../../../core/model/volumes.ts'
import { hasCode } from '../../../../errors/index.ts'
import { timeout } from '../../../../system/time.ts'
import type { Work } from '../work.ts'
import { backupsIn, type Catalog, readCatalog, type Snapshot } from './catalog.ts'
import type { Report } from './messages.ts'
import type { Parts } from './parts.ts'
import type { Peer } from './peers.ts'

/** For the first attempt. Each further attempt waits three times as long. */
const answerMs = 8_000
/** For a command, which would otherwise fail or take older data because a node was busy for a moment. */
export const patientAttempts = 3

/** A repository in one place. */
export interface Copy {
  readonly catalog: Catalog
  /** The name of a node, or the kind of an off-site target. */
  readonly place: string
  readonly holder?: NodeId
  /** A restore may still try it, but it protects nothing. */
  readonly isDamaged?: boolean | undefined
  /** It counts as damaged only because its packs are elsewhere. */
  readonly isSlim?: boolean | undefined
  /** Like an off-site copy, it is no evidence that its owner had the volume. */
  readonly isImported?: boolean | undefined
  readonly offsite?: Report['repositories'][number]['offsite']
}

export type FoundDirectory = Report['directories'][number] & VolumeDirectory & { readonly peer: Peer }

/** What the reachable nodes have. It needs no quorum. */
export interface Survey {
  readonly nodes: readonly (Peer & { readonly spareBytes: number })[]
  readonly directories: readonly FoundDirectory[]
  readonly copies: readonly Copy[]
  /** As in a `Report`. Only a server's counts. */
  readonly later?: readonly string[]
}

export class Surveyor {
  readonly #parts: Parts
  #begun = 0
  #kept = 0
  /** Of those that have ended, the one that began last. */
  last: Survey | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** @param attempts how often a node is asked, while it stays connected */
  async take(attempts = 1, report: Work['report'] = () => undefined): Promise<Survey> {
    const serial = ++this.#begun
    const survey = await this.#gather((peer) => peer?.isConnected === true, attempts, report)
    if (serial > this.#kept) [this.last, this.#kept] = [survey, serial]
    return survey
  }

  /** At the start of an epoch, the later data may be on a node that has not followed yet. */
  takeForEpoch(report: Work['report']): Promise<Survey> {
    return this.#gather((peer) => Boolean(peer?.isConnected || peer?.isBehind), patientAttempts, report)
  }

  async #gather(
    isAsked: (peer: Peer | undefined) => boolean,
    attempts: number,
    report: Work['report'],
  ): Promise<Survey> {
    const asked = this.#parts.peers.all.filter(isAsked)
    const ask = (peer: Peer, attempt: number): Promise<Survey | []> =>
      this.#ask(peer, answerMs * 3 ** (attempt - 1), attempt >= attempts).catch((error: unknown) => {
        if (attempt >= attempts || !isAsked(this.#parts.peers.find(peer.id))) return []
        if (!hasCode(error, 'ERR_VOLUME')) report(`waiting for ${peer.name} to list its volumes and backups`)
        return ask(peer, attempt + 1)
      })
    const all = (await Promise.all(asked.map((peer) => ask(peer, 1)))).flat()
    return {
      nodes: all.flatMap(({ nodes }) => nodes),
      directories: all.flatMap(({ directories }) => directories),
      copies: all.flatMap(({ copies }) => copies),
      later: all.flatMap(({ later = [] }) => later),
    }
  }

  /** @param isLast a catalog that does not arrive is left out, and fails nothing */
  async #ask(peer: Peer, waitMs: number, isLast: boolean): Promise<Survey> {
    const { peers, time, crypto, store } = this.#parts
    const work = { signal: timeout(time, waitMs), report: () => undefined }
    const fetch = (id: string): Promise<string> => {
      const asked = peers.ask(peer.id, 'catalog', { id }, work)
      return isLast ? asked.catch(() => '') : asked
    }
    const {
      spareBytes,
      directories,
      repositories,
      later = [],
    } = await peers.ask(peer.id, 'report', null, work)
    // An owner can sign two catalogs with one serial, so one node's must not pass for another's.
    const before = this.last?.copies.filter(({ holder }) => holder === peer.id) ?? []
    const known = [...store.all, ...before].map(({ catalog }) => catalog)
    const copies: Copy[] = []
    for (const { id, serial, ...state } of repositories) {
      const catalog =
        known.find((one) => one?.id === id && one.serial === serial) ?? readCatalog(await fetch(id), crypto)
      if (catalog) copies.push({ catalog, place: peer.name, holder: peer.id, ...state })
    }
    return {
      nodes: [{ ...peer, spareBytes }],
      directories: directories.map((one) => ({ ...one, ...directoryOf(one.path), peer })),
      copies,
      later: peer.isServer ? later : [],
    }
  }
}

export function backupOf(
  { id: repository, claim, volume, node }: Catalog,
  { id, takenAt, order, bytes, directory }: Snapshot,
): VolumeBackup {
  return { claim, volume, takenAt, order, bytes, node, places: [], repository, snapshot: id, directory }
}

/** The newest first. */
export function backupsOf(copies: readonly Copy[]): readonly VolumeBackup[] {
  const found = new Map<string, VolumeBackup>()
  for (const { catalog, place, isDamaged, isSlim, offsite = {} } of copies) {
    const all = backupsIn(catalog)
    const own = isSlim ? [] : [isDamaged ? `${place} (damaged)` : place]
    const lastSent = Object.entries(offsite).map(
      ([kind, sentAt]) => [kind, all.findIndex(({ takenAt }) => takenAt === sentAt)] as const,
    )
    for (const [at, snapshot] of all.entries()) {
      const key = catalog.id + snapshot.id
      const outside = lastSent.flatMap(([kind, last]) => (at <= last ? kind : []))
      const places = [...new Set([...(found.get(key)?.places ?? []), ...own, ...outside])].toSorted()
      found.set(key, { ...backupOf(catalog, snapshot), places })
    }
  }
  return [...found.values()].toSorted((a, b) => b.order! - a.order!)
}

/** The directories of a volume that pods may have written to, as disks and backups show. */
export function servedDirectories(
  { directories, copies, later = [] }: Survey,
  volume: string,
): readonly VolumeDirectory[] {
  const saved = copies.flatMap(({ catalog }) => (catalog.volume === volume ? catalog.snapshots : []))
  return [
    ...directories.filter((one) => one.volume === volume && one.stage !== 'staged' && one.stage !== 'trash'),
    ...saved.map(({ directory }) => directoryOf(directory)),
    ...later.map(directoryOf).filter((one) => one.volume === volume),
  ]
}

export function lastGeneration(survey: Survey, volume: string): number {
  return Math.max(0, ...servedDirectories(survey, volume).map(({ generation }) => generation))
}

/** The last generation that a server reports, or two nodes do. A single worker could have made its own up. */
export function provenGeneration({ nodes, directories, copies }: Survey, volume: string): number {
  const reportedBy = ({ id }: Peer): number =>
    lastGeneration(
      {
        nodes,
        directories: directories.filter(({ peer }) => peer.id === id),
        copies: copies.filter(({ holder, isImported }) => holder === id && !isImported),
      },
      volume,
    )
  const [, second = 0] = nodes.map(reportedBy).toSorted((a, b) => b - a)
  return Math.max(second, ...nodes.filter(({ isServer }) => isServer).map(reportedBy))
}
