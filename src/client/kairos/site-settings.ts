import { mergeLocated } from '../../config/merge.ts'
import type { LocatedMap } from '../../config/positions.ts'
import { isStaticAddress } from '../../config/site-file.ts'
import { usage } from '../../errors/index.ts'
import type { SplitFiles } from './machines.ts'
import { merged } from './merge.ts'
import type { Notes } from './notes.ts'
import { flagAt, textAt, treeOf, valueAt, valuesIn, without } from './tree.ts'

/** What `muster init` would make without Kairos' files. */
export interface NewSite {
  readonly text: string
  readonly machines: number
}

/** Fills in what the files leave open from the configuration of a new site. Throws ERR_USAGE. */
export function withSiteSettings(
  { shared, machines, servers }: SplitFiles,
  site: NewSite,
  hasLogin: boolean,
  notes: Notes,
): LocatedMap {
  const usual = treeOf(site.text)
  const has = (key: string): boolean => valueAt(shared, key) !== undefined
  if (
    textAt(usual, 'install.wipe') &&
    machines.some(({ root }) => valueAt(root, 'install.device') ?? valueAt(root, 'install.disk'))
  )
    throw usage(
      '--erase always could erase the wrong disk, because the files name different ones: pass --erase ask',
    )
  const countsServers = has('p2p.auto.ha.master_nodes') || flagAt(shared, 'p2p.auto.ha.enabled') === false
  const decided = {
    hostname: has('fqdn'),
    ssh_pwauth: hasLogin,
    'install.nousers': hasLogin,
    'install.reboot': flagAt(shared, 'install.poweroff'),
    'muster.control_plane': countsServers,
    'muster.k3s.cluster_cidr': valuesIn(shared).some(
      ({ value }) => value.kind === 'scalar' && value.text.startsWith('--cluster-cidr'),
    ),
  }
  const defaults = without(
    usual,
    Object.entries(decided).flatMap(([key, isDecided]) => (isDecided ? [key] : [])),
  )
  const isSingle = servers === 1 && !countsServers && !has('p2p.auto.ha')
  const root = merged([defaults, treeOf(isSingle ? { muster: { control_plane: 1 } } : {}), shared], notes)
  if (!has('install.auto'))
    notes.add(
      'changed',
      undefined,
      'install.auto',
      'is now true: a machine that boots the ISO installs unattended',
    )
  if (!countsServers && !has('muster.control_plane'))
    notes.add(
      'changed',
      undefined,
      'muster.control_plane',
      `the number of servers is ${textAt(root, 'muster.control_plane')}`,
    )
  return site.machines === 1 ? root : forSeveralMachines(root, notes)
}

function forSeveralMachines(root: LocatedMap, notes: Notes): LocatedMap {
  for (const { key, at, value } of valuesIn(root)) {
    if (value.kind !== 'scalar') continue
    if (key.endsWith('.content') && isStaticAddress(value.text))
      notes.add('check', at, key, 'every machine would get this static address, so match it by MAC address')
    if (/^fqdn$|^stages\..*\.\d+\.hostname$/.test(key) && !value.text.includes('{{'))
      notes.add('check', at, key, 'every machine would get this name, so add `{{ trunc 4 .MachineID }}`')
  }
  const name = textAt(root, 'hostname')
  if (name === undefined || name.includes('{{')) return root
  const hostname = name.replace(/\.|$/, '-{{ trunc 4 .MachineID }}$&')
  notes.add(
    'changed',
    valueAt(root, 'hostname')?.at,
    'hostname',
    `is now ${hostname}, because all machines share the file`,
  )
  return mergeLocated(root, treeOf({ hostname }))
}
