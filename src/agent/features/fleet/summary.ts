import type { FleetNode, FleetProblem, FleetRelease } from '../../../api/fleet-resources.ts'
import { clipped, clippedWord, listMax } from '../../../api/report-limits.ts'
import { statusLimits } from '../../../api/signed-status.ts'
import type { SiteNode, SiteResource } from '../../../api/site-resources.ts'
import { membersById } from '../../../core/model/member.ts'
import { rolloutOf, shownSystem } from '../../../core/model/rollout.ts'
import type { NodeGlance } from '../../../core/node/node-view.ts'
import { findingsIn, isTelling } from '../alerts/findings.ts'
import type { AppHealth } from '../apps/health.ts'

// The parts of a status. Pure. They copy named fields only, because a status is not encrypted.

function membersOf({ nodes }: SiteResource): readonly SiteNode[] {
  return nodes.filter(({ role, liveness }) => role !== '' && liveness !== 'left')
}

export function nodesIn(site: SiteResource): readonly FleetNode[] {
  return membersOf(site)
    .slice(0, statusLimits.nodes)
    .map((node) => ({
      name: node.name,
      role: node.witness ? 'witness' : node.role === 'worker' ? 'worker' : 'server',
      isOnline: node.liveness === 'alive',
      isReady: isTelling(node),
      version: node.version,
      k3sVersion: node.k3sVersion,
      imageVersion: node.imageVersion,
    }))
}

/** What would raise an alert, and failing applications. A node that cannot say that it is healthy is a problem too. */
export function problemsIn(
  site: SiteResource,
  apps: readonly AppHealth[],
  rebooting: ReadonlySet<string>,
): readonly FleetProblem[] {
  const found = [...findingsIn(site, rebooting).problems.values()]
  const unready = membersOf(site).filter(
    (node) => !isTelling(node) && !found.some(({ nodeId }) => nodeId === node.nodeId),
  )
  const symptoms = [
    ...unready.map(({ name, summary }) => ({
      name: 'NodeNotReady',
      node: name,
      message: summary,
      hint: '`muster why` shows more.',
    })),
    ...apps.flatMap(({ fault }) =>
      fault === undefined || found.some(({ message }) => message.includes(fault))
        ? []
        : { name: 'ApplicationUnhealthy', node: '', message: fault, hint: 'Check its pods with kubectl.' },
    ),
  ].map((problem): FleetProblem => ({ ...problem, severity: 'warning' }))
  return [...found, ...(rebooting.size > 0 ? [] : symptoms)]
    .toSorted(
      (a, b) =>
        Number(b.severity === 'critical') - Number(a.severity === 'critical') ||
        Number(b.node === '') - Number(a.node === ''),
    )
    .slice(0, listMax)
    .map(({ name, severity, node, message, hint }) => ({ name, severity, node, message, hint }))
}

/** The OS comes first. It is what the nodes run, whatever the rollout wants. */
export function releasesIn(
  site: SiteResource,
  { chain, membership }: NodeGlance,
): readonly Omit<FleetRelease, 'healthyMs'>[] {
  const members = membersById(membership)
  const systems = membersOf(site).flatMap(
    ({ nodeId }) => shownSystem(members.get(nodeId)?.record ?? { specKeys: {} }) ?? [],
  )
  const { channel } = rolloutOf(chain.newest?.plan.body ?? {})
  const os = {
    application: '',
    versions: distinct(systems.map(({ version }) => version)),
    ids: distinct(systems.map(({ imageId }) => imageId)),
    channel: channel === undefined || channel.isDelegated ? '' : channel.reference,
  }
  const apps = (site.applications ?? [])
    .filter(({ step }) => step !== 'removed')
    .map((app) => ({
      application: clippedWord(app.name),
      versions: app.running ? [clippedWord(app.running.version)] : [],
      ids: app.running ? [app.running.release] : [],
      channel: clipped(app.channel),
    }))
  return [os, ...apps].slice(0, statusLimits.releases)
}

function distinct(words: readonly string[]): readonly string[] {
  return [...new Set(words)].toSorted().slice(0, listMax).map(clippedWord)
}
