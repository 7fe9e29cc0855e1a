import type { ControllerItem, VolumeItem } from '../../../api/site-resources.ts'
import { conditionCatalogue } from '../../../core/model/condition-catalogue.ts'
import { shownBackups } from '../../../core/backups/shown.ts'
import { majorityOf } from '../../../core/model/majority.ts'
import { isWitness, membersById } from '../../../core/model/member.ts'
import { shownSystem } from '../../../core/model/rollout.ts'
import type { CertificateDates } from '../../../core/model/time-ports.ts'
import type { NodeView } from '../../../core/node.ts'
import { rolloutSummary } from '../../../core/status/rollout.ts'
import type { NodeStatus } from '../../../core/status/types.ts'
import { version } from '../../../version.ts'
import { isFaulty } from '../../runtime/runtime.ts'
import type { ClockState } from '../clock/conditions.ts'
import { eventCatalogue } from '../events/catalogue.ts'
import { siteNodeIds } from '../site/present-site.ts'
import { nodeNames, pathsOf } from '../site/report.ts'
import type { OverlayTotals } from './overlay-totals.ts'

// Every metric. docs/reference/metrics.md is generated from this file. No label has a sentence or names another node, so the number of
// series does not grow with the site.

/** What the metrics of one scrape are read from. */
export interface MetricsInput {
  readonly view: NodeView
  readonly status: NodeStatus
  /** Milliseconds since 1970. */
  readonly timeMs: number
  readonly clock: ClockState
  readonly certificates: readonly CertificateDates[]
  readonly overlay: Pick<OverlayTotals, 'sentBytes' | 'receivedBytes' | 'drops'>
  readonly controllers: readonly ControllerItem[]
  readonly volumes?: readonly VolumeItem[]
  readonly events: ReadonlyMap<string, number>
}

/** A value, and the values of its labels. */
export type Sample = readonly [value: number, ...labels: string[]]

export interface Metric {
  readonly name: string
  readonly type: 'gauge' | 'counter'
  readonly help: string
  readonly labels?: readonly string[]
  /** A number if it has no labels. Undefined: the metric has no value now. */
  readonly read: (input: MetricsInput) => number | undefined | readonly Sample[]
}

/** How many of these values equal each option. */
function counts(options: readonly string[], values: readonly string[]): readonly Sample[] {
  return options.map((option) => [values.filter((value) => value === option).length, option])
}

function livenessOf(view: NodeView, id: string): string {
  return id === view.self ? 'alive' : (membersById(view.membership).get(id)?.liveness ?? 'unknown')
}

function votersOf({ view }: MetricsInput): readonly string[] | undefined {
  return view.chain.newest?.plan.header.voters
}

export const metricCatalogue: readonly Metric[] = [
  {
    name: 'muster_build_info',
    type: 'gauge',
    help: 'Always 1. The versions of muster, k3s and the image.',
    labels: ['version', 'k3s_version', 'image'],
    read: ({ view: { own } }) => [[1, version, own.facts.k3sVersion, shownSystem(own)?.version ?? '']],
  },
  {
    name: 'muster_node_info',
    type: 'gauge',
    help: 'Always 1. The name, role and zone of this node, and its cluster.',
    labels: ['node', 'role', 'zone', 'cluster_id'],
    read: ({ view, status: { assignment, plan } }) => [
      [
        1,
        nodeNames(view)(view.self),
        isWitness(view.own) ? 'witness' : (assignment?.role ?? ''),
        view.own.facts.zone,
        plan?.clusterId.slice(0, 8) ?? '',
      ],
    ],
  },
  {
    name: 'muster_ready',
    type: 'gauge',
    help: '1 if the cluster is active, and k3s and pods work on this node.',
    read: ({ status }) => Number(status.ready),
  },
  {
    name: 'muster_condition',
    type: 'gauge',
    help: '1 for the current status of each condition (true, false or unknown), 0 for the other two.',
    labels: ['type', 'status'],
    read: ({ status }) =>
      status.conditions
        .filter(({ type }) => Object.hasOwn(conditionCatalogue, type))
        .flatMap((condition) =>
          ['true', 'false', 'unknown'].map((one): Sample => [
            Number(condition.status === one),
            condition.type,
            one,
          ]),
        ),
  },
  {
    name: 'muster_members',
    type: 'gauge',
    help: 'Nodes of the site as this node sees them: alive, suspect, dead, left or unknown.',
    labels: ['liveness'],
    read: ({ view }) =>
      counts(
        ['alive', 'suspect', 'dead', 'left', 'unknown'],
        siteNodeIds(view).map((id) => livenessOf(view, id)),
      ),
  },
  {
    name: 'muster_pending_nodes',
    type: 'gauge',
    help: 'Machines that are waiting to be admitted.',
    read: ({ view }) => view.door.guests.length,
  },
  {
    name: 'muster_plan_generation',
    type: 'gauge',
    help: 'Generation of the latest plan.',
    read: ({ view }) => view.chain.newest?.plan.header.generation,
  },
  {
    name: 'muster_plan_epoch',
    type: 'gauge',
    help: 'Epoch of the latest plan. A restore or a recovery raises it.',
    read: ({ view }) => view.chain.newest?.plan.header.epoch,
  },
  {
    name: 'muster_voters_alive',
    type: 'gauge',
    help: 'Voters that this node sees alive.',
    read: (input) => votersOf(input)?.filter((id) => livenessOf(input.view, id) === 'alive').length,
  },
  {
    name: 'muster_voters_needed',
    type: 'gauge',
    help: 'Voters that a decision needs.',
    read: (input) => votersOf(input) && majorityOf(votersOf(input)!.length),
  },
  {
    name: 'muster_paths',
    type: 'gauge',
    help: 'Paths from this node to its peers: lan, direct, relayed or broken.',
    labels: ['kind'],
    read: ({ view }) =>
      counts(
        ['lan', 'direct', 'relayed', 'broken'],
        pathsOf(view).map(({ kind }) => kind),
      ),
  },
  {
    name: 'muster_rollout_state',
    type: 'gauge',
    help: '1 for the state of the rollout (none, going, waiting, paused, halted or done), 0 for the others.',
    labels: ['state'],
    read: ({ view, timeMs }) => {
      const { state } = rolloutSummary({
        ...view,
        plan: view.chain.newest,
        view: view.membership,
        clock: timeMs / 1_000,
      })
      return counts(['none', 'going', 'waiting', 'paused', 'halted', 'done'], [state])
    },
  },
  {
    name: 'muster_overlay_sent_bytes_total',
    type: 'counter',
    help: 'Bytes sent to all peers over the overlay.',
    read: ({ overlay }) => overlay.sentBytes,
  },
  {
    name: 'muster_overlay_received_bytes_total',
    type: 'counter',
    help: 'Bytes received from all peers over the overlay.',
    read: ({ overlay }) => overlay.receivedBytes,
  },
  {
    name: 'muster_overlay_dropped_packets_total',
    type: 'counter',
    help: 'Overlay packets that were dropped.',
    labels: ['reason'],
    read: ({ overlay }) => [...overlay.drops].map(([reason, count]) => [count, reason]),
  },
  {
    name: 'muster_backup_last_success_timestamp_seconds',
    type: 'gauge',
    help: 'When the newest backup on this node was taken. Only on nodes that hold one.',
    read: ({ view }) => shownBackups(view.own).latest?.takenAt,
  },
  {
    name: 'muster_volumes',
    type: 'gauge',
    help: "The site's local volumes by state. One that is `unprotected` or `filling` its disk is also counted under that.",
    labels: ['state'],
    read: ({ volumes = [] }) =>
      counts(
        [
          'available',
          'moving',
          'unreachable',
          'stranded',
          'missing',
          'outdated',
          'orphaned',
          'set-aside',
          'unprotected',
          'filling',
        ],
        volumes.flatMap(({ state, protection = '', isFilling }) => [
          state,
          protection,
          isFilling ? 'filling' : '',
        ]),
      ),
  },
  {
    name: 'muster_certificate_expiry_timestamp_seconds',
    type: 'gauge',
    help: 'When the first certificate of k3s of each kind expires: authority, leaf or serving.',
    labels: ['kind'],
    read: ({ certificates }) =>
      [...Map.groupBy(certificates, ({ kind }) => kind)].map(([kind, all]) => [
        Math.min(...all.map(({ untilMs }) => untilMs)) / 1_000,
        kind,
      ]),
  },
  {
    name: 'muster_clock_offset_seconds',
    type: 'gauge',
    help: 'How far this clock is ahead of the agreed time. 0 while it is within the tolerance.',
    read: ({ clock }) =>
      clock.kind === 'differs' ? clock.offsetMs / 1_000 : clock.kind === 'agreed' ? 0 : undefined,
  },
  {
    name: 'muster_events_total',
    type: 'counter',
    help: 'Events that this node has recorded since its agent started.',
    labels: ['code'],
    read: ({ events }) => Object.keys(eventCatalogue).map((code) => [events.get(code) ?? 0, code]),
  },
  {
    name: 'muster_controller_healthy',
    type: 'gauge',
    help: '0 for a controller of the agent that keeps failing or hangs, otherwise 1.',
    labels: ['controller'],
    read: ({ controllers }) => controllers.map((one) => [Number(!isFaulty(one)), one.name]),
  },
  {
    name: 'process_start_time_seconds',
    type: 'gauge',
    help: 'When the agent started.',
    read: ({ timeMs }) => Math.round(timeMs / 1_000 - process.uptime()),
  },
  {
    name: 'process_cpu_seconds_total',
    type: 'counter',
    help: 'Processor time that the agent has used.',
    read: () => (process.cpuUsage().user + process.cpuUsage().system) / 1e6,
  },
  {
    name: 'process_resident_memory_bytes',
    type: 'gauge',
    help: 'Resident memory of the agent.',
    read: () => process.memoryUsage.rss(),
  },
]
