import type { EventList, SiteEvent, SiteNode, SiteResource } from '../api/site-resources.ts'
import { protectionText } from '../core/model/protection.ts'
import { formatAge, listed } from '../core/status/phrases.ts'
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
  { title: 'ADDRESS', of: ({ address4 }) => address4 },
  { title: 'MACHINE', of: ({ addresses }) => addresses[0] ?? '', wide: true },
  { title: 'VERSION', of: ({ version }) => version },
  { title: 'K3S', of: ({ k3sVersion }) => k3sVersion, wide: true },
  { title: 'IMAGE', of: ({ imageVersion }) => imageVersion, wide: true },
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

/** The text of `muster status --all`. */
export function siteText(site: SiteResource, view: TableView): string {
  const { plan, quorum, rollout, backups, pending } = site
  const line = (text: string): string => `${folded(text, view.width, 10)}\n`
  const head = [
    `Site:     ${site.summary}; as ${site.via.name} sees it`,
    plan === null || quorum === null
      ? 'Cluster:  not bootstrapped yet'
      : `Cluster:  ${plan.clusterId.slice(0, 8)}, ${plan.phase === 'active' ? 'active' : 'bootstrapping'}, plan ${plan.generation}; ${quorum.alive} of ${quorum.voters} voters online`,
    ...(rollout === null ? [] : [`Rollout:  ${rollout.message}`]),
    ...(backups === null ? [] : [`Backups:  ${backups.message}`]),
    ...pending.map(({ hostname, fingerprint }) => `Pending:  ${fingerprint} ${hostname}`),
  ]
  return `${head.map(line).join('')}\n${formatTable(nodeColumns, site.nodes, view)}${findingsText(site, view)}`
}

/** What needs attention. A sentence that several nodes report is shown once. */
function findingsText({ nodes }: SiteResource, { width }: TableView): string {
  const findings = nodes.flatMap(({ name, health, summary, report }) => {
    const problems = health === 'unknown' ? [] : (report?.problems ?? [])
    const isExplained = health === 'ready' || problems.some(({ message }) => message === summary)
    return [...(isExplained ? [] : [{ message: summary, hint: '' }]), ...problems].map(
      ({ message, hint }) => ({ name, message, hint }),
    )
  })
  return [...Map.groupBy(findings, ({ message }) => message)]
    .map(([message, all]) => {
      const hint = all[0]?.hint ? `  ${folded(all[0].hint, width && width - 2, 2)}\n` : ''
      return `\n${folded(`${listed(all.map(({ name }) => name))}: ${message}`, width, 2)}\n${hint}`
    })
    .join('')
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
