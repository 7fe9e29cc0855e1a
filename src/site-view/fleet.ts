import type { FleetItem, FleetNode, FleetRelease, SiteStatus } from '../api/fleet-resources.ts'
import { formatAge } from '../core/status/phrases.ts'
import {
  agoText,
  type Figure,
  type NodeView,
  outdated,
  type Problem,
  type SiteView,
  type Tone,
} from './view.ts'

const looks: Readonly<Record<FleetItem['state'], Pick<SiteView, 'tone' | 'headline'>>> = {
  healthy: { tone: 'good', headline: 'Healthy' },
  updating: { tone: 'busy', headline: 'Updating' },
  degraded: { tone: 'warn', headline: 'Degraded' },
  silent: { tone: 'bad', headline: 'Silent' },
  invalid: { tone: 'bad', headline: 'Invalid status' },
  unreadable: { tone: 'unknown', headline: 'Status unreadable' },
}

/** For example `image 1.4.0, shop 2.1.0`. */
export function versionsText(status: SiteStatus | null): string {
  return runningIn(status)
    .map(({ application, versions }) => `${application || 'image'} ${versions.join('/')}`)
    .join(', ')
}

/** What may be shown of a site: nothing of a status that is replayed or dated in the future. */
export function believedOf({ state, status }: FleetItem): SiteStatus | null {
  return state === 'invalid' ? null : status
}

/** A site as both dashboards show it, from its off-site status alone. Pure. */
export function presentStatus(item: FleetItem, nowMs: number): SiteView {
  const status = believedOf(item)
  const backup = status?.backupMs ? agoText(nowMs - status.backupMs) : ''
  const problems = problemsOf(item)
  const view: SiteView = {
    ...looks[item.state],
    ...(problems[0] && { tone: problems[0].tone }),
    viewpoint: status?.writer ?? item.name,
    cluster: status?.cluster ?? '',
    generation: -1,
    applications: versionsText(status),
    offsite: {
      channels: item.channels.join(', '),
      backup,
      written: status ? agoText(nowMs - status.timeMs) : '',
    },
    figures: status ? figuresOf(status, backup) : [],
    nodes: status?.nodes.map(nodeOf) ?? [],
    problems,
    gaps: ['An off-site status has no events. Run `muster dashboard` for this site.'],
    rollout: null,
    paths: [],
    pending: [],
    events: [],
    plans: [],
    backups: [],
    volumes: [],
  }
  return item.state === 'silent' ? { ...outdated(view), ...looks.silent, nodes: [] } : view
}

export function runningIn(status: SiteStatus | null): readonly FleetRelease[] {
  return status?.releases.filter(({ versions }) => versions.length > 0) ?? []
}

function problemsOf({ state, status, ...words }: FleetItem): readonly Problem[] {
  if (state === 'healthy') return []
  const { tone, headline: title } = looks[state]
  if (state !== 'degraded' || !status?.problems.length)
    return [
      { tone, title, message: words.message, hint: words.hint, nodeIds: [], aboutIds: [], progress: null },
    ]
  return status.problems.map(({ name, severity, node, message, hint }) => ({
    tone: severity === 'critical' ? 'bad' : 'warn',
    title: node === '' ? name : `${name} (${node})`,
    message,
    hint,
    nodeIds: status.nodes.some((one) => one.name === node && one.isOnline) ? [node] : [],
    aboutIds: node === '' ? [] : [node],
    progress: null,
  }))
}

function figuresOf(status: SiteStatus, backup: string): readonly Figure[] {
  const { nodes, problems } = status
  const ready = nodes.filter(({ isReady }) => isReady).length
  return [
    {
      label: 'Nodes',
      value: `${ready} of ${nodes.length}`,
      detail: 'ready',
      tone: toneOf(ready === nodes.length),
    },
    { label: 'Last backup', value: backup || 'None', detail: '', tone: toneOf(backup !== '') },
    ...runningIn(status).map(({ application, versions, healthyMs }) => ({
      label: application || 'Image',
      value: versions.join('/'),
      detail: problems.length === 0 ? `healthy for ${formatAge(healthyMs)}` : '',
      tone: 'good' as const,
    })),
  ]
}

function toneOf(isGood: boolean): Tone {
  return isGood ? 'good' : 'warn'
}

function nodeOf({ name, role, isOnline, isReady, version, k3sVersion, imageVersion }: FleetNode): NodeView {
  return {
    id: name,
    name,
    role,
    tone: isOnline ? toneOf(isReady) : 'bad',
    state: isOnline ? (isReady ? 'Ready' : 'Not ready') : 'Unreachable',
    isOnline,
    version: imageVersion || version,
    facts: Object.entries({ Image: imageVersion, muster: version, k3s: k3sVersion }).filter(
      ([, value]) => value,
    ),
    isViewpoint: false,
    zone: '',
    note: '',
    address: '',
    load: null,
    memory: null,
    disk: null,
    ageMs: null,
  }
}
