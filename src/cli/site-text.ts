import type { EventList, SiteEvent, SiteNode, SiteResource } from '../api/site-resources.ts'
import { protectionText } from '../core/model/protection.ts'
import { formatAge, listed } from '../core/status/phrases.ts'
import { judgeSite, overallOf } from '../site-view/health.ts'
import { problemsOf } from '../site-view/problems.ts'
import type { Problem } from '../site-view/view.ts'
import type { Column, TableView } from '../terminal/table.ts'
import { folded, formatTable } from '../terminal/table.ts'

/** A value of the node's report, unless that is outdated. */
function reported(
  of: (report: NonNullable<SiteNode['report']>) => string | undefined,
): (node: SiteNode) => string {
  return ({ report, knowledge }) => (report !== null && knowledge === 'current' ? (of(report) ?? '') : '')
}

function usedText(total: number, available: number): string {
  return total > 0 ? `${Math.round(100 * Math.max(0, 1 - available / total))}%` : ''
}

const nodeColumns: readonly Column<SiteNode>[] = [
  { title: 'NAME', of: ({ name }) => name },
  { title: 'HEALTH', of: ({ health }) => health },
  { title: 'ROLE', of: ({ role, witness }) => (witness ? 'witness' : role) },
  { title: 'ZONE', of: ({ zone }) => zone, wide: true },
  { title: 'ADDRESS', of: ({ addresses }) => addresses[0] ?? '' },
  { title: 'OVERLAY', of: ({ address4 }) => address4, wide: true },
  { title: 'VERSION', of: ({ imageVersion, version }) => imageVersion || version },
  { title: 'MUSTER', of: ({ version }) => version, wide: true },
  { title: 'K3S', of: ({ k3sVersion }) => k3sVersion, wide: true },
  {
    title: 'PROTECTION',
    of: reported(({ protection }) => protection && protectionText(protection)),
    wide: true,
  },
  { title: 'LOAD', of: reported(({ usage }) => usage?.load.toFixed(1)) },
  {
    title: 'MEM',
    of: reported(({ usage }) =>
      usage === null ? '' : usedText(usage.memoryBytes, usage.memoryAvailableBytes),
    ),
  },
  {
    title: 'DISK',
    of: reported(({ usage }) => (usage === null ? '' : usedText(usage.diskBytes, usage.diskAvailableBytes))),
  },
  {
    title: 'PATHS',
    of: reported(({ pathCounts }) =>
      Object.entries(pathCounts)
        .flatMap(([kind, count]) => (count === 0 ? [] : `${count} ${kind}`))
        .join(', '),
    ),
    wide: true,
  },
  {
    title: 'HEARD',
    of: ({ ageMs }) => (ageMs === null ? 'never' : ageMs < 1_000 ? 'now' : `${formatAge(ageMs)} ago`),
  },
]

/**
 * The text of `muster status` for a whole site. It begins with what its owner asks first.
 * @param address where the applications answer
 */
export function siteText(site: SiteResource, view: TableView, address = ''): string {
  const { plan, quorum, rollout, pending } = site
  const { applications, data, ageMs, isStale } = judgeSite(site)
  const line = (text: string): string => `${folded(text, view.width, 10)}\n`
  const age = ageMs < 5_000 ? '' : `, from reports up to ${formatAge(ageMs)} old`
  const head = [
    `Apps:     ${applications?.text ?? 'None installed by muster.'}${address && applications?.tone !== 'bad' ? ` Address: ${address}` : ''}`,
    `Data:     ${data.text}`,
    `Site:     ${overallOf(site).summary}; as ${site.via.name} sees it${age}`,
    ...(plan?.phase === 'active'
      ? []
      : [`Cluster:  ${plan === null ? 'not bootstrapped yet' : 'bootstrapping'}`]),
    ...(view.wide === true && plan !== null && quorum !== null
      ? [
          `Plan:     generation ${plan.generation} of cluster ${plan.clusterId.slice(0, 8)}; ${quorum.alive} of ${quorum.voters} voters online`,
        ]
      : []),
    ...(rollout === null ? [] : [`Rollout:  ${rollout.message}`]),
    ...pending.map(
      ({ hostname, fingerprint }) => `Pending:  ${fingerprint} ${hostname}: see \`muster access\``,
    ),
  ]
  const nodes = site.nodes.map((node): SiteNode =>
    isStale && !node.self ? { ...node, health: 'unknown' } : node,
  )
  const findings = findingsOf(site).map(
    ({ who, message, hint }) =>
      `\n${folded(`${who}: ${message}`, view.width, 2)}\n${hint && `  ${folded(hint, view.width && view.width - 2, 2)}\n`}`,
  )
  return `${head.map(line).join('')}\n${formatTable(nodeColumns, nodes, view)}${findings.join('')}`
}

/**
 * What needs attention, most urgent first, with the names of the nodes that report it.
 * @param skipped a node whose own findings are shown already
 */
export function findingsOf(
  site: SiteResource,
  skipped = '',
): readonly (Pick<Problem, 'message' | 'hint'> & { readonly who: string })[] {
  const names = new Map(site.nodes.map(({ nodeId, name }) => [nodeId, name]))
  const problems = problemsOf(site, 'message')
  const silent = site.nodes.filter(
    ({ nodeId, health }) =>
      health === 'unknown' && !problems.some(({ aboutIds }) => aboutIds.includes(nodeId)),
  )
  const isSkipped = ({ title, nodeIds, aboutIds }: Problem): boolean =>
    nodeIds.includes(skipped) ||
    // The same problem of the cluster, in other words.
    (!aboutIds.some((id) => nodeIds.includes(id)) &&
      problems.some((one) => one.title === title && one.nodeIds.includes(skipped)))
  return [
    ...problems
      .filter((one) => !isSkipped(one))
      .map(({ nodeIds, message, hint }) => ({
        who: listed(nodeIds.map((id) => names.get(id) ?? id).toSorted()),
        message,
        hint,
      })),
    ...[...Map.groupBy(silent, ({ summary }) => summary)].map(([summary, all]) => ({
      who: listed(all.map(({ name }) => name)),
      message: summary,
      hint: '',
    })),
  ]
}

const codeColumns = 18

/** One line for each event. The columns are fixed, so that later lines of a stream fit. */
export function eventLines(events: readonly SiteEvent[], { wide = false, width }: TableView): string {
  return events
    .map(({ time, isTimeEstimated, level, code, message, generation, seenBy }) => {
      const date = `${time.slice(0, 19).replace('T', ' ')}${isTimeEstimated ? '~' : ' '}`
      const head = `${date} ${level.padEnd(5)} ${code.padEnd(codeColumns)} `
      if (wide) return `${head}${message} (plan ${generation}; recorded by ${seenBy.join(', ')})\n`
      // A narrow terminal has no room for a column of text.
      const indent = width !== undefined && width - head.length < 50 ? 4 : head.length
      const text = folded(message, width && width - indent, 0).replaceAll('\n', `\n${' '.repeat(indent)}`)
      return indent === head.length ? `${head}${text}\n` : `${head.trimEnd()}\n    ${text}\n`
    })
    .join('')
}

export function eventHeader({ width }: TableView): string {
  return `${'TIME (UTC)'.padEnd(20)} LEVEL ${width !== undefined && width < 96 ? 'CODE' : `${'CODE'.padEnd(codeColumns)} MESSAGE`}\n`
}

/** What a list lacks, one line each. */
export function gapLines({ gaps, omitted }: Pick<EventList, 'gaps' | 'omitted'>): readonly string[] {
  const shown = gaps.slice(0, 5).map(({ message }) => message)
  return [
    ...shown,
    ...(gaps.length > shown.length
      ? [`Events of ${gaps.length - shown.length} more nodes are incomplete: see -o json.`]
      : []),
    ...(omitted > 0 ? [`${omitted} older events are not shown: raise --limit.`] : []),
  ]
}
