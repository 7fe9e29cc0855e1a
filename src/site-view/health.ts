import type { AppItem } from '../api/app-resources.ts'
import { appsText, findingAbout, uncheckedText } from '../api/app-text.ts'
import type { NodeReport, SiteNode, SiteResource } from '../api/site-resources.ts'
import { are, counted, listed } from '../core/status/phrases.ts'
import { isAboutNode, nodesOf } from './nodes.ts'
import { problemsOf } from './problems.ts'
import { bySeverity, type NodeView, type Problem, type Tone } from './view.ts'

// The one judgement of a site's health. `status`, `why`, `wait`, `app status` and the dashboards show it. Alerts and the
// fleet take the same reports and the same rules (rules.ts), and add only how long a problem has lasted.

/** The answer to one question about a site. */
export interface Verdict {
  readonly tone: Tone
  readonly text: string
}

export interface SiteHealth {
  readonly tone: Tone
  readonly headline: string
  /** Whether the applications are ready. Undefined if there are none. */
  readonly applications: Verdict | undefined
  /** Whether the volumes are available, and they and etcd are backed up. */
  readonly data: Verdict
  readonly nodes: readonly NodeView[]
  /** Most urgent first. */
  readonly problems: readonly Problem[]
  /** The age of the oldest report that counts. */
  readonly ageMs: number
  /** The responding node has stalled, so that nothing it says of others is known to be true. */
  readonly isStale: boolean
}

/** Pure. */
export function judgeSite(site: SiteResource): SiteHealth {
  const [nodes, problems, isStale] = [nodesOf(site), problemsOf(site), hasStalled(site)]
  const apps = (site.applications ?? []).filter(({ step }) => step !== 'removed')
  const verdicts = apps.map((app) => judgeApp(site, app))
  const unready = apps.filter((_, at) => verdicts[at]?.tone === 'bad').map(({ name }) => name)
  const [worst] = verdicts.toSorted(bySeverity)
  const stale = { tone: 'bad', headline: `${site.via.name} has stalled, and cannot judge the site` } as const
  return {
    ...(isStale ? stale : headlineOf(site, nodes, problems, unready)),
    applications: worst && {
      tone: worst.tone,
      text: verdicts
        .toSorted(bySeverity)
        .map(({ text }) => text)
        .join(' '),
    },
    data: judgeData(site),
    nodes,
    problems,
    ageMs: Math.max(0, ...current(site).map(({ ageMs }) => ageMs ?? 0)),
    isStale,
  }
}

/** `bad`: its pods are not ready. `unknown`: no server can tell. Only `good` means that it is known to be ready. */
export function judgeApp(site: SiteResource, app: AppItem): Verdict {
  const { name, step, running } = app
  const servers = current(site).filter(
    ({ role, witness, report }) => role === 'control-plane' && !witness && report.ready,
  )
  if (hasStalled(site)) return { tone: 'unknown', text: uncheckedText(name, `${site.via.name} has stalled`) }
  if (servers.length === 0 || lacksQuorum(site))
    return {
      tone: 'unknown',
      text: uncheckedText(name, lacksQuorum(site) ? 'there is no quorum' : 'no server is ready'),
    }
  const findings = servers.map(({ report }) =>
    findingAbout(name, report.problems.find(({ type }) => type === 'ApplicationsReady')?.message ?? ''),
  )
  const finding =
    findings.find((one) => one?.isUnready) ?? (findings.includes(undefined) ? undefined : findings[0])
  if (finding !== undefined) return { tone: finding.isUnready ? 'bad' : 'unknown', text: finding.text }
  if (step === 'running') return { tone: 'good', text: `${name} ${running?.version} is ready.` }
  return { tone: step === 'failed' ? 'warn' : 'busy', text: `${appsText([app])}.` }
}

function judgeData(site: SiteResource): Verdict {
  const { backups, volumes, via } = site
  if (hasStalled(site)) return { tone: 'unknown', text: `Not known, because ${via.name} has stalled.` }
  const reported = (wanted: string): string | undefined =>
    current(site)
      .flatMap(({ report }) => report.problems)
      .find(({ type }) => type === wanted)?.message
  const [lost, unsaved] = [reported('VolumesAvailable'), reported('VolumesProtected')]
  if (lost !== undefined) return { tone: 'bad', text: lost }
  if (backups === null) return { tone: 'unknown', text: 'There is no backup yet.' }
  const text = [unsaved ?? volumes?.message, `etcd: ${backups.message}`].filter(Boolean).join(' ')
  if (unsaved !== undefined || backups.status === 'false') return { tone: 'warn', text }
  return {
    tone: backups.status === 'true' && (volumes?.status ?? 'true') === 'true' ? 'good' : 'unknown',
    text,
  }
}

/** What every node says of the cluster does not count against one of them. */
export function nodeHealthOf({ ready, problems }: NodeReport): SiteNode['health'] {
  if (!ready) return 'waiting'
  return problems.some(isAboutNode) ? 'degraded' : 'ready'
}

/** The two fields of a site that sum it up. */
export function overallOf(
  site: Pick<SiteResource, 'nodes' | 'quorum' | 'via'>,
): Pick<SiteResource, 'health' | 'summary'> {
  const { nodes, via } = site
  if (hasStalled(site)) return { health: 'waiting', summary: `not known, because ${via.name} has stalled` }
  const count = (health: SiteNode['health']): number => nodes.filter((node) => node.health === health).length
  const [ready, degraded, waiting, unknown] = [
    count('ready'),
    count('degraded'),
    count('waiting'),
    count('unknown'),
  ]
  const summary = [
    `${ready + degraded} of ${counted(nodes.length, 'node')} ready`,
    ...(degraded > 0 ? [`${degraded} with problems`] : []),
    ...(waiting > 0 ? [`${waiting} waiting`] : []),
    ...(unknown > 0 ? [`${unknown} unknown`] : []),
    ...(lacksQuorum(site) ? ['no quorum'] : []),
  ].join(', ')
  if (lacksQuorum(site) || ready + degraded === 0) return { health: 'waiting', summary }
  const isWell = ready === nodes.length && current(site).every(({ report }) => report.problems.length === 0)
  return { health: isWell ? 'ready' : 'degraded', summary }
}

/** The nodes with a recent report, the responding one first. */
function current({
  nodes,
}: Pick<SiteResource, 'nodes'>): readonly (SiteNode & { readonly report: NodeReport })[] {
  return nodes
    .flatMap(({ report, ...node }) =>
      node.knowledge === 'current' && report !== null ? { ...node, report } : [],
    )
    .toSorted((a, b) => Number(b.self) - Number(a.self))
}

function hasStalled({ nodes }: Pick<SiteResource, 'nodes'>): boolean {
  return nodes.some(
    ({ self, report }) => self && report?.problems.some(({ type }) => type === 'StateWritable'),
  )
}

function lacksQuorum({ quorum }: Pick<SiteResource, 'quorum'>): boolean {
  return quorum !== null && quorum.alive < quorum.need
}

function headlineOf(
  { plan, quorum, rollout, pending, via }: SiteResource,
  nodes: readonly NodeView[],
  problems: readonly Problem[],
  unready: readonly string[],
): Pick<SiteHealth, 'tone' | 'headline'> {
  const who = (tone: Tone): string | undefined => {
    const some = nodes.filter((node) => node.tone === tone)
    if (some.length === 0) return undefined
    return `${some.length <= 2 ? some.map(({ name }) => name).join(' and ') : `${some.length} nodes`} ${are(some.length)}`
  }
  const worst = (tone: Tone): string | undefined => problems.find((one) => one.tone === tone)?.title
  const cases: readonly (readonly [Tone, string | false | undefined])[] = [
    // The node cannot tell whether the others are dead, or work without it.
    ['bad', quorum !== null && quorum.alive < quorum.need && `${via.name} cannot reach a quorum`],
    ['bad', unready.length > 0 && `${listed(unready, 3)} ${are(unready.length)} not ready`],
    ['bad', plan?.phase === 'active' && worst('bad')],
    ['bad', rollout?.state === 'halted' && 'The rollout has halted'],
    ['warn', who('bad') && `${who('bad')} unreachable`],
    ['warn', plan?.phase !== 'active' && who('warn') && 'The bootstrap is stuck'],
    ['busy', plan === null && 'The nodes are discovering each other'],
    ['busy', plan?.phase !== 'active' && 'The cluster is bootstrapping'],
    ['unknown', who('unknown') && `${who('unknown')} not reporting`],
    ['warn', rollout?.state === 'paused' && 'The rollout is paused'],
    [
      'busy',
      (rollout?.state === 'going' || rollout?.state === 'waiting') &&
        !who('warn') &&
        `Rolling out ${rollout.target}`,
    ],
    ['warn', worst('warn')],
    [
      'warn',
      pending.length > 0 &&
        `${counted(pending.length, 'machine')} ${are(pending.length)} waiting to be admitted`,
    ],
    ['busy', who('busy') && `${who('busy')} not ready yet`],
  ]
  const [tone, headline] = cases.find(([, text]) => text) ?? ['good']
  return {
    tone,
    headline: headline || (nodes.length === 1 ? 'The node is ready' : `All ${nodes.length} nodes are ready`),
  }
}
