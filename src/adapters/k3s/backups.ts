import { rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { exists, namesIn, syncPath } from '../../system/files.ts'
import { database, isSecret } from './authority.ts'

/** Backups made within this time of each other belong to one incident. */
const incidentMs = 7 * 86_400_000

/** The first backup of this many incidents is kept: only that one may hold data that no cluster has any more. */
const incidentsKept = 2

/**
 * Renames the `server` data of k3s to a dated backup beside it, without the keys and passwords of the cluster, and deletes
 * backups that are not needed any more: a site whose servers are often replaced would fill its disks.
 * @param isCopied the cluster has everything in the database, so that is not kept
 */
export async function moveToBackup(server: string, now: Date, isCopied: boolean): Promise<void> {
  const stamp = now.toISOString().replaceAll(/[-:]|\.\d+/g, '')
  let made = stamp
  for (let copy = 2; await exists(backupPath(server, made)); copy++) made = `${stamp}-${copy}`
  const backup = backupPath(server, made)
  await rename(server, backup)
  await syncPath(dirname(server))
  await clean(backup)
  if (isCopied) await rm(join(backup, database), { recursive: true, force: true })
  if ((await namesIn(backup)).length === 0) return rm(backup, { recursive: true })
  const others = (await backupsOf(server)).filter((name) => name !== made)
  // Each kind has its own: manifests never take the place of a database.
  const isData = await hasDatabase(server, made)
  const alike: string[] = []
  for (const name of others) if ((await hasDatabase(server, name)) === isData) alike.push(name)
  for (const stale of isData ? dispensable(alike, made) : alike)
    await rm(backupPath(server, stale), { recursive: true })
}

/** Deletes keys and passwords from all backups, as an earlier muster or a crash left them. Returns true when it is done. */
export async function cleanBackups(server: string): Promise<true> {
  for (const name of await backupsOf(server)) await clean(backupPath(server, name))
  return true
}

async function clean(backup: string): Promise<void> {
  for (const name of await namesIn(backup)) {
    if (isSecret(name)) await rm(join(backup, name), { recursive: true })
  }
}

function backupPath(server: string, name: string): string {
  return `${server}.backup-${name}`
}

function hasDatabase(server: string, name: string): Promise<boolean> {
  return exists(join(backupPath(server, name), database))
}

/** The backups that muster made, by what follows `server.backup-`. Other names are not muster's. */
async function backupsOf(server: string): Promise<readonly string[]> {
  const prefix = `${basename(server)}.backup-`
  return (await namesIn(dirname(server)))
    .filter((name) => name.startsWith(prefix))
    .map((name) => name.slice(prefix.length))
    .filter((name) => timeOf(name) !== undefined)
}

/**
 * Chooses the backups to delete, by date. Keeps the newest one, and the first of each of the last two incidents. What a
 * node had before an incident may be the only copy, for example of writes that a cluster reset has lost. Later backups
 * of that incident only hold what the node received from the others.
 * @param made the one just made: it is the newest, whatever the clock says
 */
export function dispensable(names: readonly string[], made: string): readonly string[] {
  const inOrder = [
    ...names.toSorted((a, b) => (timeOf(a) ?? 0) - (timeOf(b) ?? 0) || copyOf(a) - copyOf(b)),
    made,
  ]
  const firsts = inOrder.filter((name, index) => {
    const before = timeOf(inOrder[index - 1] ?? '')
    return before === undefined || Math.abs((timeOf(name) ?? 0) - before) > incidentMs
  })
  const kept = new Set([...firsts.slice(-incidentsKept), made])
  return inOrder.filter((name) => !kept.has(name))
}

const form = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z(?:-(\d+))?$/

function timeOf(name: string): number | undefined {
  const [year, month, day, hour, minute, second] = (form.exec(name) ?? []).slice(1).map(Number)
  return year === undefined ? undefined : Date.UTC(year, (month ?? 1) - 1, day, hour, minute, second)
}

/** The number of a backup that was made in the same second as another one. */
function copyOf(name: string): number {
  return Number(form.exec(name)?.[7] ?? 1)
}
