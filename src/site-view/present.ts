import { appsText } from '../api/app-text.ts'
import type { BackupItem } from '../api/resources.ts'
import type { PlanChange, SiteEvent, SiteResource, SiteRollout, VolumeItem } from '../api/site-resources.ts'
import { majorityOf } from '../core/model/majority.ts'
import { bytesText, counted } from '../core/status/phrases.ts'
import { type RolloutProgress, rolloutStatusText } from '../core/status/rollout-machine.ts'
import { judgeSite } from './health.ts'
import { pathsOf } from './nodes.ts'
import type { Figure, NodeView, PlanView, RolloutView, SiteView, Tone } from './view.ts'
import { agoText, outdated } from './view.ts'

/** What a view is made of. Events and plans have the oldest first, as the API returns them. */
export interface SiteFacts {
  readonly site: SiteResource
  readonly events: readonly SiteEvent[]
  /** Sentences about the events that are missing. */
  readonly gaps?: readonly string[]
  readonly plans: readonly PlanChange[]
  readonly backups: readonly BackupItem[]
  readonly volumes?: readonly VolumeItem[]
}

export const eventsShownMax = 200
const plansShownMax = 50
const gapsShownMax = 3

/** The site as both dashboards show it. Pure. It copies named fields only, so a node cannot add anything to a view. */
export function presentView({ site, events, gaps = [], plans, backups, volumes = [] }: SiteFacts): SiteView {
  const { tone, headline, nodes, problems, isStale } = judgeSite(site)
  const nowMs = Date.parse(site.time)
  const age = (timeMs: number): number => Math.max(0, nowMs - timeMs)
  const nameOf = (id: string): string => nodes.find((node) => node.id === id)?.name ?? id.slice(-6)
  const view: SiteView = {
    tone,
    headline,
    viewpoint: site.via.name,
    cluster: site.plan?.clusterId.slice(0, 12) ?? '',
    generation: site.plan?.generation ?? -1,
    ...(site.applications && { applications: appsText(site.applications) }),
    figures: [nodeFigure(nodes), serverFigure(site), versionFigure(nodes), backupFigure(site, age)],
    nodes,
    paths: pathsOf(site),
    problems,
    pending: site.pending.map(({ nodeId, hostname, fingerprint, since }) => ({
      id: nodeId,
      hostname,
      fingerprint,
      ageMs: site.now - since,
    })),
    rollout: site.rollout && rolloutOf(site.rollout),
    events: events
      .slice(-eventsShownMax)
      .toReversed()
      .map(({ id, level, code, message, seenBy, time }) => ({
        id,
        tone: ({ info: 'unknown', warn: 'warn', error: 'bad' } as const)[level],
        code,
        message,
        node: seenBy.length > 2 ? `${seenBy[0]} and others` : seenBy.join(', '),
        ageMs: age(Date.parse(time)),
      })),
    gaps:
      gaps.length <= gapsShownMax
        ? gaps
        : [...gaps.slice(0, gapsShownMax), 'Events of other nodes are missing too.'],
    plans: plans
      .slice(-plansShownMax)
      .toReversed()
      .map((plan) => planOf(plan, age)),
    volumes: volumes.map(({ claim, name, node, state, protection, bytes, backup }) => [
      claim || name,
      node,
      state === 'available' ? (protection ?? state) : state,
      bytes === undefined ? '' : bytesText(bytes),
      backup ? `${agoText(age(backup.takenAt * 1_000))}, on ${backup.places.join(', ')}` : '',
    ]),
    backups: backups.map(({ id, takenAt, bytes, revision, holders }) => ({
      id: id.slice(0, 12),
      ageMs: age(takenAt * 1_000),
      size: bytesText(bytes),
      revision,
      holders: holders.map(nameOf),
    })),
  }
  return isStale ? { ...outdated(view), tone, headline } : view
}

function nodeFigure(nodes: readonly NodeView[]): Figure {
  const online = nodes.filter(({ isOnline }) => isOnline).length
  const roles = ['server', 'worker', 'witness'].flatMap((role) => {
    const count = nodes.filter((node) => node.role === role).length
    return count === 0 ? [] : counted(count, role).replace('witnesss', 'witnesses')
  })
  const value = `${online} of ${nodes.length}`
  return online < nodes.length
    ? { label: 'Nodes online', value, detail: `${nodes.length - online} unreachable`, tone: 'bad' }
    : { label: 'Nodes online', value, detail: roles.join(', ') || 'No roles yet', tone: 'good' }
}

/** The cluster needs a majority of the servers for etcd, and one of the voters for its plans. */
function serverFigure({ plan, quorum, nodes }: SiteResource): Figure {
  const label = 'Servers online'
  const servers = nodes.filter(({ role }) => role === 'control-plane')
  if (quorum === null || servers.length === 0)
    return { label, value: 'None', detail: 'Not chosen yet', tone: 'unknown' }
  const online = servers.filter(({ liveness }) => liveness === 'alive').length
  const value = `${online} of ${servers.length}`
  if (plan?.phase !== 'active') return { label, value, detail: 'Bootstrapping', tone: 'busy' }
  const spare = Math.min(online - majorityOf(servers.length), quorum.alive - quorum.need)
  if (spare < 0) return { label, value, detail: 'No quorum', tone: 'bad' }
  const doubtsEtcd = servers.some(
    ({ knowledge, report }) =>
      knowledge === 'current' &&
      report?.problems.some(({ type }) => type === 'EtcdRedundant' || type === 'EtcdQuorum'),
  )
  if (spare > 0 && !doubtsEtcd)
    return { label, value, detail: `Tolerates ${counted(spare, 'failure')}`, tone: 'good' }
  return {
    label,
    value,
    detail: 'Tolerates no failure',
    tone: servers.length > 2 || doubtsEtcd ? 'warn' : 'good',
  }
}

/** Of the OS image, or of muster on another system. */
function versionFigure(nodes: readonly NodeView[]): Figure {
  const groups = Map.groupBy(
    nodes.filter(({ version }) => version !== ''),
    ({ version }) => version,
  )
  const [value = 'Unknown', most = []] = [...groups].toSorted(([, a], [, b]) => b.length - a.length)[0] ?? []
  const detail = most.length === nodes.length ? 'On every node' : `On ${most.length} of ${nodes.length} nodes`
  return { label: 'Version', value, detail, tone: 'good' }
}

function backupFigure({ backups }: SiteResource, age: (timeMs: number) => number): Figure {
  const label = 'Last backup'
  const tone = backups?.status === 'false' ? 'warn' : 'good'
  if (!backups?.latest) return { label, value: 'None', detail: 'No node has one', tone }
  const { takenAt, holders } = backups.latest
  return {
    label,
    value: agoText(age(takenAt * 1_000)),
    ageMs: age(takenAt * 1_000),
    detail: `On ${counted(holders.length, 'node')}`,
    tone,
  }
}

const progressTones: Readonly<Partial<Record<RolloutProgress, Tone>>> = {
  done: 'good',
  getting: 'busy',
  restarting: 'busy',
  trial: 'busy',
  refused: 'bad',
  unable: 'bad',
}

function rolloutOf({ target, state, message, hint, nodes }: SiteRollout): RolloutView | null {
  if (state === 'none') return null
  return {
    target,
    state: state === 'going' || state === 'waiting' ? 'running' : state,
    message,
    hint,
    nodes: nodes.map((node) => ({
      name: node.name,
      tone: progressTones[node.progress] ?? 'unknown',
      status: rolloutStatusText(node),
    })),
  }
}

function planOf(
  { epoch, generation, phase, voters, time, changes }: PlanChange,
  age: (timeMs: number) => number,
): PlanView {
  const stage = phase === 'active' ? 'Active' : 'Bootstrap'
  return {
    id: `${epoch}/${generation}`,
    generation,
    summary: `${stage}, with voters ${voters.join(', ')}`,
    signer: [...new Set(changes.flatMap(({ fields }) => fields['signer']?.slice(0, 12) || []))].join(', '),
    ageMs: time === null ? null : age(Date.parse(time)),
    changes: changes.map(({ code, message }) => ({ sign: signOf(code), text: message })),
  }
}

function signOf(code: string): '+' | '-' | '~' {
  if (['InitialPlanAgreed', 'NodeJoined', 'NodeAdmitted', 'ServerReplaced'].includes(code)) return '+'
  return ['NodeRemoved', 'NodeBanned', 'ServerLost'].includes(code) ? '-' : '~'
}
