import type { Located, LocatedMap } from '../../config/positions.ts'
import { rewrite } from '../../config/rewrite.ts'
import { merged } from './merge.ts'
import type { Notes } from './notes.ts'
import { flagAt, isSame, itemsAt, textAt, treeOf, valueAt, valuesIn, without, withoutEmpty } from './tree.ts'

// Kairos has a file for each role or machine, and muster one for all. A disk, an address or a command that only some
// machines had must not reach the others, so it goes into a file of their own.

export interface NamedFile {
  readonly path: string
  readonly root: LocatedMap
}

export interface SplitFiles {
  readonly shared: LocatedMap
  readonly machines: readonly NamedFile[]
  /** The number of files for servers, if others are for workers. */
  readonly servers: number | undefined
}

const ownValues = /^(hostname|fqdn|install\.(device|disk|data_disks|partitions|extra-partitions))$/
const ownItems = /^(write_files|runcmd|bootcmd|stages\.(?:(?!\.\d+\.).)+)\.\d+$/

/** Blocks that mean nothing once they are empty. */
const blocks =
  /^(p2p(\.auto)?|k3s(-agent)?(\.args|\.env)?|kubevip|install(\.partitions|\.grub_options)?|upgrade|reset|write_files|runcmd|bootcmd|stages(\.(?:(?!\.\d+\.).)+)?)$/

/** One machine has each of these once. So if several files have one, they are for different machines. Others are for all. */
const marks: readonly ((root: LocatedMap) => boolean)[] = [
  (root) => roleOf(root) !== undefined,
  (root) => textAt(root, 'hostname')?.includes('{{') === false,
  (root) => (textAt(root, 'install.device') ?? 'auto') !== 'auto',
]

export function splitByMachine(files: readonly NamedFile[], notes: Notes): SplitFiles {
  const repeated = marks.filter((mark) => files.filter(({ root }) => mark(root)).length > 1)
  const ofMachines = files.filter(({ root }) => repeated.some((mark) => mark(root)))
  const hasRoles = new Set(files.flatMap(({ root }) => roleOf(root) ?? [])).size > 1
  const runsK3s = files.some(({ root }) => roleOf(root) !== undefined || root.entries.has('p2p'))
  if (!runsK3s && files.every(({ root }) => flagAt(root, 'k3s.enabled') === undefined))
    notes.add(
      'changed',
      undefined,
      'k3s',
      'no file enables it, but muster runs it unless you set `muster.k3s.enabled: false`',
    )
  const machines: NamedFile[] = []
  const parts = files.map((file) => {
    const { path, root } = file
    const own = ofMachines.includes(file) ? ownKeys(root, ofMachines) : []
    const isWorker = hasRoles && roleOf(root) === 'worker'
    const role = treeOf(isWorker ? { muster: { roles: ['worker'] } } : {})
    if (own.length > 0 || isWorker) machines.push({ path, root: merged([only(root, own), role], notes) })
    const roleKeys = [
      ...['k3s.enabled', 'k3s-agent.enabled'].filter((key) => runsK3s && flagAt(root, key) !== undefined),
      ...(/^(master|control-plane|worker)$/.test(textAt(root, 'p2p.role') ?? '') ? ['p2p.role'] : []),
    ]
    for (const key of isWorker ? [] : roleKeys)
      notes.add('dropped', valueAt(root, key)?.at, key, 'every node runs k3s, and muster chooses the servers')
    return without(root, [...own, ...roleKeys])
  })
  return {
    shared: withoutEmpty(merged(parts, notes), blocks),
    machines,
    servers: hasRoles ? files.filter(({ root }) => roleOf(root) === 'server').length : undefined,
  }
}

function roleOf(root: LocatedMap): string | undefined {
  const role = textAt(root, 'p2p.role')
  if (role !== undefined) return role === 'worker' ? role : 'server'
  if (flagAt(root, 'k3s.enabled')) return 'server'
  return flagAt(root, 'k3s-agent.enabled') ? 'worker' : undefined
}

/** The keys of what not all machines have. */
function ownKeys(file: LocatedMap, all: readonly NamedFile[]): readonly string[] {
  const listOf = (key: string): string | undefined => ownItems.exec(key)?.[1] ?? ownValues.exec(key)?.[1]
  const others = all.map(({ root }) => Map.groupBy(valuesIn(root), ({ key }) => listOf(key)))
  return valuesIn(file)
    .filter(({ key, value }) => listOf(key) !== undefined && !isManifests(value))
    .filter(
      ({ key, value }) =>
        !others.every((other) => other.get(listOf(key))?.some((each) => isSame(value, each.value))),
    )
    .map(({ key }) => key)
}

/** Whether a file or a step only gives k3s manifests, which every node that may become a server needs. */
function isManifests(item: Located): boolean {
  const isStep =
    item.kind === 'map' && item.entries.keys().every((key) => ['name', 'files', 'downloads'].includes(key))
  const files = isStep ? [...itemsAt(item, 'files'), ...itemsAt(item, 'downloads')] : [item]
  return files.every((file) => textAt(file, 'path')?.startsWith('/var/lib/rancher/k3s/server/manifests/'))
}

function only(root: LocatedMap, keys: readonly string[]): LocatedMap {
  const isOnPath = (key: string): boolean =>
    keys.some((each) => `${each}.`.startsWith(`${key}.`) || key.startsWith(`${each}.`))
  return withoutEmpty(
    rewrite(root, ({ value }, key) => (isOnPath(key) ? value : undefined)),
    blocks,
  )
}
