// A site as the dashboards show it. The page imports this file, so it must import nothing.
// Every text in it may come from a node: it is shown as text, and never interpreted.

/** `busy`: something is under way and needs no operator. `unknown`: there is no recent report. */
export type Tone = 'good' | 'busy' | 'warn' | 'bad' | 'unknown'

export interface SiteView {
  readonly tone: Tone
  /** The state of the site in a few words. */
  readonly headline: string
  /** Nothing in it is known to be true any more. */
  readonly isOutdated?: true
  /** The node through which the site is seen. Each side of a partition sees another site. */
  readonly viewpoint: string
  /** Short form of the cluster's id; empty before the bootstrap. */
  readonly cluster: string
  /** Generation of the latest plan; -1 if there is none. */
  readonly generation: number
  /** The versions of its applications, if it has any. */
  readonly applications?: string
  /** Only in a view from an off-site status. The two ages are as `agoText` writes them. */
  readonly offsite?: { readonly channels: string; readonly backup: string; readonly written: string }
  readonly figures: readonly Figure[]
  /** By zone and name. */
  readonly nodes: readonly NodeView[]
  readonly paths: readonly PathView[]
  /** Most urgent first. */
  readonly problems: readonly Problem[]
  readonly pending: readonly PendingMachine[]
  readonly rollout: RolloutView | null
  /** Events, plans and backups have the newest first. */
  readonly events: readonly EventView[]
  /** Sentences about the events that are missing. */
  readonly gaps: readonly string[]
  readonly plans: readonly PlanView[]
  readonly backups: readonly BackupView[]
  /** Rows below `volumeTitles`. */
  readonly volumes: readonly (readonly string[])[]
}

export const volumeTitles: readonly string[] = ['Claim', 'Node', 'State', 'Size', 'Last backup']

export interface Figure {
  readonly label: string
  readonly value: string
  readonly detail: string
  readonly tone: Tone
  /** Set if the value is this age, which goes on counting. */
  readonly ageMs?: number
}

export interface NodeView {
  readonly id: string
  readonly name: string
  /** `server`, `worker`, `witness`, or empty while it has no role. */
  readonly role: string
  readonly zone: string
  readonly tone: Tone
  /** One or two words, such as `Ready` or `Offline`. */
  readonly state: string
  readonly note: string
  readonly isOnline: boolean
  readonly isViewpoint: boolean
  readonly address: string
  readonly version: string
  /** Shares from 0 to 1; null if unknown. Load is per CPU, and may exceed 1. */
  readonly load: number | null
  readonly memory: number | null
  readonly disk: number | null
  /** Time since it was last heard from; null if never. */
  readonly ageMs: number | null
  readonly facts: readonly (readonly [label: string, value: string])[]
}

/** The path between two nodes, by their ids. */
export interface PathView {
  readonly from: string
  readonly to: string
  readonly kind: 'direct' | 'relayed' | 'broken'
  /** The relay or the round trip; may be empty. */
  readonly detail: string
}

/** Something that is awaited or wrong, and the nodes that report it. */
export interface Problem {
  readonly tone: Tone
  readonly title: string
  readonly message: string
  readonly hint: string
  readonly nodeIds: readonly string[]
  /** The nodes that it is about. */
  readonly aboutIds: readonly string[]
  readonly progress: { readonly have: number; readonly need: number } | null
}

/** A machine that has the token and waits to be admitted. */
export interface PendingMachine {
  readonly id: string
  readonly hostname: string
  readonly fingerprint: string
  readonly ageMs: number
}

export interface RolloutView {
  readonly target: string
  readonly state: 'running' | 'paused' | 'halted' | 'done'
  readonly message: string
  readonly hint: string
  readonly nodes: readonly { readonly name: string; readonly tone: Tone; readonly status: string }[]
}

export interface EventView {
  readonly id: string
  readonly tone: Tone
  readonly code: string
  readonly message: string
  /** The node that recorded it. */
  readonly node: string
  readonly ageMs: number | null
}

export interface PlanView {
  readonly id: string
  readonly generation: number
  readonly summary: string
  /** The operator keys whose requests it applied; empty if there were none. */
  readonly signer: string
  readonly ageMs: number | null
  readonly changes: readonly { readonly sign: '+' | '-' | '~'; readonly text: string }[]
}

export interface BackupView {
  readonly id: string
  readonly ageMs: number
  readonly size: string
  readonly revision: number
  readonly holders: readonly string[]
}

/** One site of a dashboard. */
export interface SiteEntry {
  /** The `--host` that leads to it, or another label. Unique within a dashboard. */
  readonly name: string
  /** The latest view; null if there has been none. */
  readonly view: SiteView | null
  /** Why the site cannot be reached; empty if it can. */
  readonly error: string
}

/** A site of a hundred nodes has 4950 paths. Above this size, only those that are not direct are kept and drawn. */
export const meshNodesMax = 16

const severity: readonly Tone[] = ['bad', 'unknown', 'warn', 'busy', 'good']

/** Sorts the worst first. */
export function bySeverity(a: { readonly tone: Tone }, b: { readonly tone: Tone }): number {
  return severity.indexOf(a.tone) - severity.indexOf(b.tone)
}

/** The state of a site in one line. A site that cannot be reached is never good. */
export function verdictOf({ view, error }: SiteEntry): Pick<SiteView, 'tone' | 'headline'> {
  if (error !== '') return { tone: 'bad', headline: 'Unreachable' }
  return view ?? { tone: 'unknown', headline: 'Connecting' }
}

export function worstFirst<Entry extends SiteEntry>(sites: readonly Entry[]): readonly Entry[] {
  return sites.toSorted((a, b) => bySeverity(verdictOf(a), verdictOf(b)) || a.name.localeCompare(b.name))
}

/** The last view of a site that can no longer be reached: nothing in it is known to be true. */
export function outdated(view: SiteView): SiteView {
  return {
    ...view,
    isOutdated: true,
    tone: 'unknown',
    headline: 'State unknown',
    figures: view.figures.map((figure) => ({ ...figure, tone: 'unknown' })),
    nodes: view.nodes.map((node) => ({
      ...node,
      tone: 'unknown',
      state: 'Unknown',
      note: '',
      load: null,
      memory: null,
      disk: null,
      ageMs: null,
    })),
    paths: [],
  }
}

/** `now`, `12s`, `5m`, `3h`, `4d`; empty if the age is unknown. */
export function ageText(ms: number | null): string {
  if (ms === null) return ''
  const seconds = Math.floor(ms / 1_000)
  if (seconds < 5) return 'now'
  if (seconds < 60) return `${seconds}s`
  if (seconds < 3_600) return `${Math.floor(seconds / 60)}m`
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)}h` : `${Math.floor(seconds / 86_400)}d`
}

/** `just now`, `5m ago`; empty if the age is unknown. */
export function agoText(ms: number | null): string {
  const age = ageText(ms)
  return age === 'now' ? 'just now' : age && `${age} ago`
}

export function percentText(share: number | null): string {
  return share === null ? '' : `${Math.round(share * 100)}%`
}

/** The names of some nodes of a site: the first few, and how many more. */
export function namesText({ nodes }: SiteView, ids: readonly string[]): string {
  if (ids.length > 3 && ids.length === nodes.length) return 'all nodes'
  const names = nodes.filter(({ id }) => ids.includes(id)).map(({ name }) => name)
  return names.length <= 4 ? names.join(', ') : `${names.slice(0, 3).join(', ')} and ${names.length - 3} more`
}
