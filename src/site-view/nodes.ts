import type { SiteNode, SitePath, SiteResource } from '../api/site-resources.ts'
import { protectionText } from '../core/model/protection.ts'
import { formatAge } from '../core/status/phrases.ts'
import { meshNodesMax, type NodeView, type PathView } from './view.ts'

/** Conditions about the whole cluster. Every node reports them, so they would hide which node is at fault. */
const clusterConditions: ReadonlySet<string> = new Set([
  'MembersHeard',
  'Admission',
  'AllUpgraded',
  'RolledOut',
  'ServersTogether',
  'EtcdRedundant',
  'BackedUp',
  'VolumesAvailable',
  'VolumesProtected',
  'ManifestsCurrent',
  'ApplicationsCurrent',
  'ApplicationsReady',
  'AddressUnique',
  'UsbStick',
])

export function isAboutNode({ type }: { readonly type: string }): boolean {
  return !clusterConditions.has(type)
}

/** A wait that lasts longer needs an operator. */
export const patienceMs = 300_000

export function nodesOf(site: SiteResource): readonly NodeView[] {
  const order = new Intl.Collator('en', { numeric: true })
  const rebooting =
    site.rollout?.nodes.flatMap(({ nodeId, progress }) => (progress === 'restarting' ? nodeId : [])) ?? []
  return site.nodes
    .map((node) => nodeOf(node, rebooting.includes(node.nodeId)))
    .toSorted((a, b) => order.compare(a.zone, b.zone) || order.compare(a.name, b.name))
}

export function roleOf({ role, witness }: { readonly role: string; readonly witness?: boolean }): string {
  if (role === '') return ''
  if (witness === true) return 'witness'
  return role === 'control-plane' ? 'server' : 'worker'
}

function nodeOf(node: SiteNode, isRebooting: boolean): NodeView {
  const usage = node.knowledge === 'current' ? node.report?.usage : undefined
  const protection = node.report?.protection
  const used = (available = 0, total = 0): number | null => (total > 0 ? 1 - available / total : null)
  return {
    id: node.nodeId,
    name: node.name,
    role: roleOf(node),
    zone: node.zone,
    ...(isRebooting && (node.ageMs ?? 0) < patienceMs ? { tone: 'busy', state: 'Rebooting' } : stateOf(node)),
    note: node.summary,
    isOnline: node.liveness === 'alive',
    isViewpoint: node.self,
    address: node.address4,
    version: node.imageVersion || node.version,
    load: usage && usage.cpus > 0 ? usage.load / usage.cpus : null,
    memory: used(usage?.memoryAvailableBytes, usage?.memoryBytes),
    disk: used(usage?.diskAvailableBytes, usage?.diskBytes),
    ageMs: node.ageMs,
    facts: [
      ['Uptime', usage ? formatAge(usage.uptimeSeconds * 1_000) : ''],
      ['Voter', node.voter ? 'yes' : 'no'],
      ['Plan', node.generation < 0 ? 'none' : String(node.generation)],
      ['Overlay', [node.address4, node.address6].filter(Boolean).join(', ')],
      ['Addresses', node.addresses.join(', ')],
      ['Image', node.imageVersion],
      ...(protection === undefined ? [] : [['Protection', protectionText(protection)] as const]),
      ['muster', node.version],
      ['k3s', node.k3sVersion],
      ['Node id', node.nodeId],
    ],
  }
}

function stateOf({ health, liveness, report, role }: SiteNode): Pick<NodeView, 'tone' | 'state'> {
  if (liveness === 'dead' || liveness === 'unknown') return { tone: 'bad', state: 'Unreachable' }
  if (liveness === 'left') return { tone: 'unknown', state: 'Leaving' }
  if (health === 'unknown' || report === null) return { tone: 'unknown', state: 'Unknown' }
  if (health !== 'waiting')
    return !report.problems.some(isAboutNode)
      ? { tone: 'good', state: 'Ready' }
      : { tone: 'warn', state: 'Degraded' }
  if (report.waiting.some(({ forMs }) => forMs > patienceMs)) return { tone: 'warn', state: 'Not ready' }
  return { tone: 'busy', state: role === '' ? 'Joining' : 'Waiting' }
}

const pathRanks: readonly PathView['kind'][] = ['direct', 'relayed', 'broken']

/** One path for each pair, from current reports only. If the two ends disagree, the worse one counts. */
export function pathsOf({ nodes }: SiteResource): readonly PathView[] {
  const names = new Map(nodes.map(({ nodeId, name }) => [nodeId, name]))
  const detailOf = ({ relay, rttMs }: SitePath): string =>
    [relay && `via ${names.get(relay) ?? relay}`, rttMs === null ? '' : `${rttMs} ms`]
      .filter(Boolean)
      .join(', ')
  const paths = new Map<string, PathView>()
  for (const { nodeId, knowledge, report } of nodes)
    for (const path of knowledge === 'current' ? (report?.paths ?? []) : []) {
      const kind = path.kind === 'lan' ? 'direct' : path.kind
      if (!names.has(path.to) || (kind === 'direct' && nodes.length > meshNodesMax)) continue
      const [from, to] = nodeId < path.to ? [nodeId, path.to] : [path.to, nodeId]
      const known = paths.get(`${from} ${to}`)
      if (known === undefined || pathRanks.indexOf(kind) > pathRanks.indexOf(known.kind))
        paths.set(`${from} ${to}`, { from, to, kind, detail: detailOf(path) })
    }
  return [...paths.values()]
}
