import type { SiteNode, SiteResource } from '../api/site-resources.ts'
import { waitingLabel } from '../core/status/phrases.ts'
import { isPodCondition } from '../core/model/readiness.ts'
import { patienceMs } from './nodes.ts'
import { bySeverity, type Problem } from './view.ts'

/** If one of these is false, the cluster does not work. */
const vital: ReadonlySet<string> = new Set([
  'VotersQuorum',
  'EtcdQuorum',
  'EtcdWritable',
  'NoFork',
  'StateWritable',
])

/** These are false on every node that is starting, and its wait says more. */
const stages: ReadonlySet<string> = new Set([
  'PeersFound',
  'Chartered',
  'ClusterActive',
  'OverlayReady',
  'K3sReady',
  'EtcdRedundant',
])

/** What the nodes wait for and warn of, each thing once, in the words of the viewpoint if it reports it too. */
export function problemsOf({ nodes, pending }: SiteResource): readonly Problem[] {
  const all = nodes
    .toSorted((a, b) => Number(b.self) - Number(a.self))
    .flatMap((node) => problemsAt(node, pending.length > 0))
  return [...Map.groupBy(all, ({ title }) => title).values()]
    .flatMap((same) =>
      same.slice(0, 1).map((first) => ({
        ...first,
        tone: same.toSorted(bySeverity)[0]?.tone ?? first.tone,
        nodeIds: [...new Set(same.flatMap(({ nodeIds }) => nodeIds))],
      })),
    )
    .toSorted(bySeverity)
}

function problemsAt(
  { nodeId, knowledge, report, summary }: SiteNode,
  listsPending: boolean,
): readonly Problem[] {
  const common = { nodeIds: [nodeId], hint: '', progress: null }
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
    .filter(({ type }) => !(isStarting && stages.has(type)) && !(listsPending && type === 'Admission'))
    .map(({ type, reason, message, hint }): Problem => ({
      ...common,
      tone: vital.has(type) || isPodCondition({ type }) ? 'bad' : 'warn',
      title: titles[type] ?? wordsOf(reason),
      message,
      hint,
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
  VotersQuorum: 'The voters have no quorum',
  EtcdQuorum: 'etcd has no quorum',
  EtcdRedundant: 'etcd is not redundant',
  K3sReady: 'k3s is not ready',
  PodsStart: 'Pods do not start',
  ServicesReachable: 'Services are unreachable',
  DnsResolves: 'Cluster DNS is down',
  OverlayReady: 'The overlay is not ready',
  RolledOut: 'The rollout is not complete',
  BackedUp: 'Backups need attention',
}

/** `ClockSkewed` becomes `Clock skewed`. */
function wordsOf(reason: string): string {
  return reason.replaceAll(/(?<=.)[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
}
