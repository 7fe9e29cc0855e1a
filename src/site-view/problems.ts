import type { SiteNode, SiteProblem, SiteResource } from '../api/site-resources.ts'
import { waitingLabel } from '../core/status/phrases.ts'
import { isPodCondition } from '../core/model/readiness.ts'
import { isAboutNode, patienceMs } from './nodes.ts'
import { hasNoK3s, ruleOf } from './rules.ts'
import { bySeverity, type Problem } from './view.ts'

/** These are false on every node that is starting, and its wait says more. */
const stages: ReadonlySet<string> = new Set([
  'PeersFound',
  'Chartered',
  'ClusterActive',
  'OverlayReady',
  'K3sReady',
  'EtcdRedundant',
  'ApplicationsReady',
])

/**
 * What the nodes wait for and warn of, each thing once, in the words of the viewpoint if it reports it too.
 * @param key what makes two of them the same thing
 */
export function problemsOf(site: SiteResource, key: 'title' | 'message' = 'title'): readonly Problem[] {
  const all = site.nodes
    .toSorted((a, b) => Number(b.self) - Number(a.self))
    .flatMap((node) => problemsAt(node, site))
  return [...Map.groupBy(all, (one) => one[key]).values()]
    .flatMap((same) =>
      same.slice(0, 1).map((first) => ({
        ...first,
        tone: same.toSorted(bySeverity)[0]?.tone ?? first.tone,
        nodeIds: [...new Set(same.flatMap(({ nodeIds }) => nodeIds))],
        aboutIds: [...new Set(same.flatMap(({ aboutIds }) => aboutIds))],
      })),
    )
    .toSorted(bySeverity)
}

/** A problem of the cluster is about the nodes that it names, if they are offline, and not about those that report it. */
function subjectsOf(problem: SiteProblem, reporter: string, { nodes }: SiteResource): readonly string[] {
  if (isAboutNode(problem)) return [reporter]
  const words = problem.message.split(/[\s,;:()]+|\.(?= |$)/)
  const isSubject = ({ name, liveness }: SiteNode): boolean =>
    words.includes(name) && (liveness !== 'alive' || problem.type === 'AddressUnique')
  return nodes.filter(isSubject).map(({ nodeId }) => nodeId)
}

function problemsAt(node: SiteNode, site: SiteResource): readonly Problem[] {
  const { nodeId, knowledge, report, summary } = node
  // The site lists the pending machines. A report that is a few seconds older may name one that has been admitted.
  const isAdmitted = ({ message }: SiteProblem): boolean =>
    site.nodes.some(({ hostname }) => message.startsWith(`${hostname} `))
  const common = { nodeIds: [nodeId], aboutIds: [nodeId], hint: '', progress: null }
  if (knowledge === 'unsupported' || knowledge === 'refused')
    return [{ ...common, tone: 'unknown', title: 'No report', message: summary }]
  if (knowledge !== 'current' || report === null) return []
  const waits = report.waiting.slice(0, 1).map((wait): Problem => ({
    ...common,
    tone: wait.forMs > patienceMs ? 'warn' : 'busy',
    title: `Waiting for ${waitingLabel(wait)}`,
    message: wait.message,
    progress: wait.need > 1 ? { have: wait.have, need: wait.need } : null,
  }))
  const isStarting = !report.ready && waits[0]?.tone === 'busy'
  const conditions = report.problems
    .filter((one) => !(isPodCondition(one) && one.reason === 'Starting'))
    .filter(({ type }) => !(isStarting && stages.has(type)) && !(type === 'K3sReady' && hasNoK3s(node)))
    .filter((one) => one.type !== 'Admission' || (site.pending.length === 0 && !isAdmitted(one)))
    .map((one): Problem => ({
      ...common,
      aboutIds: subjectsOf(one, nodeId, site),
      tone: ruleOf(one.type)?.severity === 'critical' ? 'bad' : 'warn',
      title: titles[one.type] ?? wordsOf(one.reason),
      message: one.message,
      hint: one.hint,
    }))
  return [
    ...conditions,
    ...waits.filter((wait) => conditions.every(({ message }) => message !== wait.message)),
  ]
}

/** Of conditions whose reasons mean little by themselves. */
const titles: Readonly<Record<string, string>> = {
  MembersHeard: 'Nodes are unreachable',
  Admission: 'Machines are waiting to be admitted',
  PeersFound: 'No peers',
  Chartered: 'No initial plan',
  ClusterActive: 'The cluster is not active',
  VotersQuorum: 'muster has no quorum',
  EtcdQuorum: 'etcd has no quorum',
  EtcdRedundant: 'etcd is not redundant',
  K3sReady: 'k3s is not ready',
  PodsStart: 'Pods do not start',
  ServicesReachable: 'Services are unreachable',
  DnsResolves: 'Cluster DNS is down',
  OverlayReady: 'The overlay is not ready',
  RolledOut: 'The rollout is not complete',
  AddressUnique: 'Nodes share an address',
  DiskHealthy: 'A disk needs to be replaced',
  DiskFast: 'A disk is slow',
  LanAddress: 'A node lacks its LAN address',
  RulesApplied: 'A rule under machines is wrong',
  StateWritable: 'A disk cannot be written',
  ApplicationsReady: 'Applications are not ready',
  VolumesAvailable: 'Volumes are unavailable',
  BackedUp: 'Backups need attention',
}

/** `ClockSkewed` becomes `Clock skewed`. */
function wordsOf(reason: string): string {
  return reason.replaceAll(/(?<=.)[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
}
