import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { defaultStorage, storeDirectory } from '../../../src/core/model/volumes.ts'
import { demand } from '../beliefs.ts'
import type { Machine } from '../site/machine.ts'
import type { Site } from '../site/site.ts'

// Compares what muster did and says with what is on the disks. It uses none of muster's dates, orders or generations.

const claims = ['db', 'log']

interface Stored {
  readonly directory: string
  readonly rows: number
  /** By the true clock. */
  readonly at: number
  /** An unpaused pass is none. */
  readonly isBackup: boolean
}

function pathsIn(folder: string): readonly string[] {
  return existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : []
}

function read(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8') : ''
}

/** The complete snapshots on these machines and off-site, the last one first. */
function snapshotsOn(machines: readonly Machine[], claim: string, hasShare = true): readonly Stored[] {
  return [
    ...machines.map((one) => one.path(storeDirectory)),
    ...(hasShare ? [`share/volumes/shop_${claim}`] : []),
  ]
    .flatMap(pathsIn)
    .flatMap((repository) => {
      const { text = '{}' } = JSON.parse(read(`${repository}/catalog.json`) || '{}') as { text?: string }
      const { snapshots = [] } = JSON.parse(text) as { snapshots?: { id: string; kind: string }[] }
      return snapshots.flatMap(({ id, kind }) => {
        const [directory = '', pack, at] = read(`${repository}/snapshots/${id}`).split(' ')
        const rows = read(`${repository}/data/00/${pack}`)
        return rows !== '' && directory.includes(`_shop_${claim}`)
          ? { directory, rows: Number(rows), at: Number(at), isBackup: kind !== 'transit' }
          : []
      })
    })
    .toSorted((a, b) => b.at - a.at)
}

/** What the directories of a claim hold, whether they are in use or not. */
function rowsOn(machines: readonly Machine[], claim: string): readonly number[] {
  return machines
    .flatMap((one) =>
      ['', '.muster/held', '.muster/aside'].flatMap((stage) =>
        pathsIn(one.path(join(defaultStorage, stage))),
      ),
    )
    .flatMap((path) => (path.includes(`_shop_${claim}`) ? Number(read(`${path}/rows`)) : []))
}

export function haveLastWrite({ shop }: Site, machines: readonly Machine[]): boolean {
  return claims.every((claim) => rowsOn(machines, claim).includes(shop!.last))
}

/** The owner never passes --accept-loss. So the last write still exists, and so does what a restore has replaced, until it is discarded. */
export function checkNothingErased({ shop, machines }: Site): void {
  for (const claim of claims) {
    const kept = [...rowsOn(machines, claim), ...snapshotsOn(machines, claim).map(({ rows }) => rows)]
    const { last, replaced, discarded, accepted } = shop!
    // A restore may have replaced the last write, although the pod has not started again yet.
    const current = accepted ? [] : [last]
    for (const write of discarded.has(claim) ? current : [last, ...replaced])
      demand(kept.includes(write), 'nothing erased', `write ${write} of shop/${claim} is on no disk`)
  }
}

/** From now on, the pod may start with the last backup on these machines or off-site, but with nothing older. */
export function acceptLastBackup({ shop, machines: all }: Site, machines: readonly Machine[]): void {
  // What a banned node uploads may be forged, and is passed over on purpose.
  const hasBan = all.some(({ id }) =>
    machines.some(({ components }) => components.network.gater.isBanned(id)),
  )
  const [db = [], log = []] = claims.map((claim) =>
    snapshotsOn(machines, claim, !hasBan).flatMap(({ isBackup, rows }) => (isBackup ? rows : [])),
  )
  shop!.accepted ??= [db.find((rows) => log.includes(rows)) ?? Infinity, Infinity]
}

/** What a node calls protected has a complete backup of that very directory, somewhere else. */
export async function checkProtected(site: Site, on: Machine): Promise<void> {
  const { items } = await on.get('GET /v1/volumes').catch(() => ({ items: [] }))
  for (const { protection, claim, node, path } of items) {
    if (protection !== 'protected') continue
    const copies = snapshotsOn(
      site.machines.filter(({ name }) => name !== node),
      basename(claim),
    )
    demand(
      copies.some(({ isBackup, directory }) => isBackup && directory === basename(path)),
      'protected',
      `${on.name} calls ${claim} protected, but no backup of its data has left ${node}`,
    )
  }
}
