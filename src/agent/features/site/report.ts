import type { MachineUsage, NodeReport, SitePath } from '../../../api/site-resources.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import { compareIds, shortId } from '../../../core/model/ids.ts'
import { membersById } from '../../../core/model/member.ts'
import type { MachineProtection } from '../../../core/model/protection.ts'
import type { NodeView } from '../../../core/node.ts'
import type { NodeStatus } from '../../../core/status/types.ts'
import { withoutGuesses } from '../../../core/status/why.ts'
import { unreachedIn } from '../../unreached.ts'
import { clipped, clippedWord, listMax, pathsMax } from '../../../api/report-limits.ts'

/** The order in which paths are listed: what needs attention comes first. */
const pathKinds: readonly SitePath['kind'][] = ['broken', 'relayed', 'direct', 'lan']

/**
 * What a node says about itself. Pure.
 * @param scrub takes secrets out of a text
 */
export function nodeReport(
  view: NodeView,
  status: NodeStatus,
  usage: MachineUsage | null,
  scrub: (text: string) => string = (text) => text,
  protection?: MachineProtection,
): NodeReport {
  const name = nodeNames(view)
  const age = (since: number): number => Math.max(0, Math.round(view.now - since))
  const paths = pathsOf(view)
  const count = (kind: SitePath['kind']): number => paths.filter((path) => path.kind === kind).length
  return {
    ready: status.ready,
    phase: status.phase,
    problems: withoutGuesses(status.conditions.filter((condition) => condition.status === 'false'))
      .slice(0, listMax)
      .map(({ type, reason, message, hint, since }) => ({
        type,
        reason: clippedWord(reason),
        message: clipped(scrub(message)),
        hint: clipped(scrub(hint)),
        forMs: age(since),
      })),
    waiting: status.waiting.slice(0, listMax).map((wait) => ({
      for: clippedWord(wait.for),
      have: wait.have,
      need: wait.need,
      missing: wait.missing.slice(0, listMax).map((id) => clippedWord(id.length > 32 ? name(id) : id)),
      message: clipped(scrub(wait.message)),
      forMs: age(wait.since),
    })),
    usage,
    ...(protection && { protection: { ...protection, sealFault: clipped(protection.sealFault) } }),
    // Of many paths, a few that work would say nothing, and be most of the report.
    paths:
      paths.length <= pathsMax
        ? paths
        : paths.slice(0, Math.min(pathsMax, count('broken') + count('relayed'))),
    pathCounts: {
      lan: count('lan'),
      direct: count('direct'),
      relayed: count('relayed'),
      broken: count('broken'),
    },
  }
}

/** The name of a node in the plan, or else its hostname, or else the end of its id. */
export function nodeNames({
  chain,
  membership,
}: Pick<NodeView, 'chain' | 'membership'>): (id: NodeId) => string {
  const body = chain.newest?.plan.body
  const planned = new Map(
    [...(body?.retired ?? []), ...(body?.assignments ?? [])].map((one) => [one.nodeId, one.name]),
  )
  const members = membersById(membership)
  return (id) => planned.get(id) ?? (clippedWord(members.get(id)?.record.facts.hostname ?? '') || shortId(id))
}

let collator: Intl.Collator | undefined

/** `h2` before `h10`. An agent at which no one looks never loads the tables for this. */
export function compareNames(a: string, b: string): number {
  return (collator ??= new Intl.Collator('en', { numeric: true })).compare(a, b)
}

/** One path for each peer that this node has, or misses, a path to. The overlay's path counts if it has one. */
export function pathsOf(view: NodeView): readonly SitePath[] {
  const members = membersById(view.membership)
  const paths = new Map<NodeId, SitePath>()
  const broken = (to: NodeId): SitePath => ({ to, kind: 'broken', relay: '', rttMs: null })
  for (const to of view.connected) {
    const { path = 'lan', relay = '' } = view.links.get(to) ?? {}
    paths.set(to, { to, kind: path, relay: clippedWord(relay), rttMs: null })
  }
  for (const to of unreachedIn(view)) paths.set(to, broken(to))
  for (const { id: to, path, isSilent } of view.overlay?.peers ?? []) {
    if (isSilent) paths.set(to, broken(to))
    if (isSilent || path === undefined) continue
    // A LAN may have public addresses, and a NAT private ones: the link knows whether they are translated.
    const link = paths.get(to)?.kind
    const kind = path.kind !== 'relayed' && (link === 'lan' || link === 'direct') ? link : path.kind
    const rttMs = path.rttMs === undefined ? null : Math.round(path.rttMs * 10) / 10
    paths.set(to, { to, kind, relay: clippedWord(path.relay ?? ''), rttMs })
  }
  // A connection stays open for a while after its peer has gone.
  for (const { nodeId: to } of view.chain.newest?.plan.body.assignments ?? [])
    if (to !== view.self && (members.get(to)?.liveness ?? 'dead') === 'dead') paths.set(to, broken(to))
  return [...paths.values()]
    .filter(({ to }) => members.get(to)?.liveness !== 'left' && !view.door.banned.includes(to))
    .toSorted((a, b) => pathKinds.indexOf(a.kind) - pathKinds.indexOf(b.kind) || compareIds(a.to, b.to))
}
