import type {
  AddressItem,
  ExplainResource,
  MemberItem,
  PeerItem,
  PeerPath,
  PlanResource,
  StatusResource,
} from '../api/resources.ts'
import type {
  ControllerItem,
  OperationItem,
  OperationList,
  VolumeItem,
  VolumeList,
} from '../api/site-resources.ts'
import { applicationsText } from '../terminal/applications-text.ts'
import { roleText } from '../terminal/role-text.ts'
import { retryText } from '../client/goals.ts'
import type { Condition, Waiting } from '../core/model/condition.ts'
import type { Instant } from '../core/model/ids.ts'
import { shortId } from '../core/model/ids.ts'
import { bytesText, formatAge, waitingLabel } from '../core/status/phrases.ts'
import { isBehind, ownRolloutText } from '../core/status/rollout-machine.ts'
import { isReady, isStalled } from '../core/model/readiness.ts'
import { type Column, folded, formatTable, type TableView } from '../terminal/table.ts'

// How people see each resource: as columns of a table, or as text. `now` is the time on the agent's clock.

/** Columns of `get nodes`. */
export function nodeColumns(now: Instant): readonly Column<MemberItem>[] {
  return [
    {
      title: 'NAME',
      of: ({ name, hostname, self }) => `${name === '' ? hostname : name}${self ? '*' : ''}`,
      sorts: true,
    },
    { title: 'STATE', of: ({ liveness }) => liveness },
    // The last report of a dead node is stale.
    { title: 'PROGRESS', of: ({ liveness, phase }) => (liveness === 'dead' ? '' : phase) },
    { title: 'ROLE', of: roleText },
    { title: 'ADDRESS', of: ({ address4 }) => address4 },
    { title: 'PLAN', of: ({ generation }) => (generation < 0 ? '' : String(generation)) },
    {
      title: 'LAST SEEN',
      of: ({ self, lastHeard }) => (self ? '' : lastHeard === null ? 'never' : formatAge(now - lastHeard)),
    },
    { title: 'NOTE', of: ({ liveness, note }) => (liveness === 'dead' ? '' : note) },
    { title: 'NODE', of: ({ nodeId }) => nodeId, wide: true },
    { title: 'ADDRESS6', of: ({ address6 }) => address6, wide: true },
    { title: 'K3S', of: ({ k3sVersion }) => k3sVersion, wide: true },
    { title: 'VERSION', of: ({ version }) => version, wide: true },
    { title: 'ENDPOINTS', of: ({ endpoints }) => endpoints.join(','), wide: true },
  ]
}

/** Columns of `get peers`: how each peer was discovered, and its last error. */
export const peerColumns: readonly Column<PeerItem>[] = [
  {
    title: 'PEER',
    of: ({ hostname, nodeId }) => (hostname === '' ? shortId(nodeId) : hostname),
    sorts: true,
  },
  { title: 'CONNECTED', of: ({ connected }) => (connected ? 'yes' : 'no') },
  { title: 'VIA', of: ({ via }) => via },
  { title: 'PATH', of: pathText },
  { title: 'RTT', of: ({ rttMs }) => (rttMs === undefined ? '' : `${rttMs.toFixed(1)}ms`) },
  { title: 'SINCE', of: ({ sinceMs }) => formatAge(sinceMs) },
  { title: 'RETRY', of: ({ retryInMs }) => (retryInMs === undefined ? '' : formatAge(retryInMs)) },
  { title: 'LAST ERROR', of: ({ lastError }) => lastError },
  { title: 'LINK', of: ({ linkPath }) => (linkPath === undefined ? '' : kindText(linkPath)), wide: true },
  { title: 'SENT', of: ({ overlay }) => formatBytes(overlay?.sentBytes), wide: true },
  { title: 'RECEIVED', of: ({ overlay }) => formatBytes(overlay?.receivedBytes), wide: true },
  { title: 'MTU', of: ({ overlay }) => String(overlay?.mtu || ''), wide: true },
  { title: 'DROPPED', of: ({ overlay }) => countsText(overlay?.drops ?? {}), wide: true },
  { title: 'ENDPOINT', of: ({ endpoint }) => endpoint, wide: true },
  { title: 'NODE', of: ({ nodeId }) => nodeId, wide: true },
]

/** The overlay's path, or the link's before the peer is in the overlay. */
function pathText({ overlay, overlayPath, linkPath }: PeerItem): string {
  if (overlayPath !== undefined)
    return `${kindText(overlayPath)}${overlayPath.transport === 'tcp' ? ' (TCP)' : ''}`
  if (overlay !== undefined) return 'none'
  return linkPath === undefined ? '' : kindText(linkPath)
}

function kindText({ kind, relay }: PeerPath): string {
  if (kind === 'relayed') return `relayed by ${relay ?? 'a peer'}`
  return kind === 'lan' ? 'LAN' : kind
}

/** For example `1.2 GB`. */
function formatBytes(bytes: number | undefined): string {
  if (bytes === undefined) return ''
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB']
  const power = Math.min(Math.floor(Math.log10(Math.max(bytes, 1)) / 3), units.length - 1)
  return `${(bytes / 1_000 ** power).toFixed(power === 0 ? 0 : 1)} ${units[power]}`
}

/** For example `3 replayed, 1 forged`. */
function countsText(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([what, count]) => `${count} ${what}`)
    .join(', ')
}

/** Columns of `get conditions`. */
export function conditionColumns(now: Instant): readonly Column<Condition>[] {
  return [
    { title: 'CONDITION', of: ({ type }) => type },
    { title: 'STATUS', of: ({ status }) => status },
    { title: 'REASON', of: ({ reason }) => reason },
    { title: 'SINCE', of: ({ since }) => formatAge(now - since) },
    { title: 'MESSAGE', of: ({ message }) => message },
    { title: 'HINT', of: ({ hint }) => hint, wide: true },
  ]
}

export const controllerColumns: readonly Column<ControllerItem>[] = [
  { title: 'CONTROLLER', of: ({ name }) => name, sorts: true },
  { title: 'STATE', of: ({ state }) => state },
  { title: 'PASSES', of: ({ passes }) => String(passes) },
  { title: 'FAILURES', of: ({ failures }) => String(failures) },
  { title: 'LAST ERROR', of: ({ lastError }) => lastError },
]

/** Columns of `get addresses`. */
export const addressColumns: readonly Column<AddressItem>[] = [
  { title: 'ADDRESS', of: ({ address4 }) => address4, sorts: true },
  { title: 'NAME', of: ({ name }) => name },
  { title: 'ROLE', of: ({ role, state }) => (state === 'retired' ? state : role) },
  { title: 'ADDRESS6', of: ({ address6 }) => address6 },
  { title: 'NODE', of: ({ nodeId }) => nodeId, wide: true },
  { title: 'REASON', of: ({ reason }) => reason, wide: true },
]

/** Columns of a plan's assignments, in `get plan` and `role list`. */
export const assignmentColumns: readonly Column<PlanResource['items'][number]>[] = [
  { title: 'NAME', of: ({ name }) => name, sorts: true },
  { title: 'ROLE', of: ({ role }) => role },
  { title: 'ADDRESS', of: ({ address4 }) => address4 },
  { title: 'REASON', of: ({ reason }) => reason },
  { title: 'ADDRESS6', of: ({ address6 }) => address6, wide: true },
  { title: 'NODE', of: ({ nodeId }) => nodeId, wide: true },
]

/** Columns of what the node waits for. */
function waitingColumns(now: Instant): readonly Column<Waiting>[] {
  return [
    { title: 'WAITING FOR', of: waitingLabel },
    { title: 'HAVE', of: ({ have, need }) => `${have}/${need}` },
    { title: 'MISSING', of: ({ missing }) => missing.join(', ') },
    { title: 'SINCE', of: ({ since }) => formatAge(now - since) },
    { title: 'RETRY', of: ({ retryAt }) => retryText(retryAt, now) },
    { title: 'WHY', of: ({ message }) => message },
  ]
}

/** `muster status` for people: this node, what it waits for, and the conditions that need attention. */
export function statusText(status: StatusResource, view: TableView): string {
  const { assignment, plan, now } = status
  const [ready, wide] = [isReady(status.conditions), view.wide === true]
  const facts: readonly (readonly [string, string])[] = [
    [
      'Node',
      `${assignment?.name ?? status.hostname}${wide ? ` (${status.nodeId})` : ''}, muster ${status.version}`,
    ],
    [
      'Phase',
      isStalled(status.conditions)
        ? 'stalled by its disk: the rest of this status may be outdated'
        : `${status.phase}${ready ? ', ready' : ''}${status.note === '' ? '' : `: ${status.note}`}`,
    ],
    [
      'Role',
      assignment === null
        ? 'none yet'
        : `${roleText(assignment)} as ${assignment.name}${wide ? `, ${assignment.address4}, ${assignment.address6}` : ''}`,
    ],
    ...(wide ? [['Plan', planLine(plan)] as const] : []),
    ...(isStalled(status.conditions)
      ? []
      : [
          [
            'Nodes',
            `${status.members.alive} of ${status.members.known} alive, ${status.peers.connected} connected`,
          ] as const,
        ]),
    ...(status.applications?.urls.length ? [['Apps', applicationsText(status.applications)] as const] : []),
    ...(status.apiAddress === undefined ? [] : [['API', apiAddressText(status.apiAddress)] as const]),
    ...status.conditions.flatMap(({ type, status: state, message }) =>
      type === 'BackedUp' && state !== 'false' ? [['Backup', message] as const] : [],
    ),
    ...status.conditions.flatMap(({ type, status: state, message }) =>
      type === 'VolumesProtected' && state !== 'false' ? [['Volumes', message] as const] : [],
    ),
    ...(isBehind(status.rollout) ? [['Rollout', ownRolloutText(status.rollout)] as const] : []),
  ]
  const awaited =
    status.waiting.length === 0
      ? 'Not waiting for anything.\n'
      : formatTable(waitingColumns(now), status.waiting, { width: view.width })
  // Leave out conditions that are met or not due yet; `-o wide` shows all.
  const conditions = status.conditions.filter(
    ({ type, status: state, reason }) =>
      view.wide === true || type === 'Departed' || (state === 'false' && reason !== 'Waiting'),
  )
  const table = conditions.length === 0 ? '' : `\n${formatTable(conditionColumns(now), conditions, view)}`
  const isHealthy = status.waiting.length === 0 && conditions.every(({ status: state }) => state !== 'false')
  const next = isHealthy ? '' : '\nRun `muster why` to see what to do.\n'
  return `${factLines(facts, view)}\n${awaited}${table}${next}`
}

function planLine(plan: StatusResource['plan']): string {
  if (plan === null) return 'none yet'
  const stage = plan.phase === 'active' ? '' : plan.epoch === 0 ? ' (bootstrapping)' : ' (restoring)'
  return `generation ${plan.generation}, ${plan.phase}${stage}, ${plan.hash.slice(0, 12)} of cluster ${plan.clusterId.slice(0, 12)}`
}

/** Lines like `Role:     worker as h1`. */
function factLines(facts: readonly (readonly [name: string, value: string])[], { width }: TableView): string {
  return facts.map(([name, value]) => `${folded(`${`${name}:`.padEnd(9)} ${value}`, width, 10)}\n`).join('')
}

function apiAddressText({ address, held, holder }: NonNullable<StatusResource['apiAddress']>): string {
  if (!held) return `${address}, not held by any server`
  return `${address}, held by ${holder === '' ? 'another server' : holder}`
}

/** `get plan` for people. */
export function planText(plan: PlanResource, view: TableView): string {
  const { summary } = plan
  const nameOf = (id: string): string => plan.items.find((item) => item.nodeId === id)?.name ?? shortId(id)
  const namesOf = (ids: readonly string[]): string => ids.map(nameOf).join(', ')
  const facts: readonly (readonly [string, string])[] = [
    ['Plan', `generation ${summary.generation}, ${summary.phase}, epoch ${summary.epoch}`],
    ['Hash', summary.hash],
    ['Parent', plan.parentHash === '' ? 'none (initial plan)' : plan.parentHash],
    ['Cluster', summary.clusterId],
    ['Voters', namesOf(plan.voters)],
    ['Votes', `${namesOf(plan.certificate.votes)} (ballot ${plan.certificate.ballot})`],
    [
      'Initial',
      plan.grant === null ? 'none' : `servers ${namesOf(plan.grant.team)} (attempt ${plan.grant.number})`,
    ],
    [
      'Change',
      plan.openChange === null
        ? 'none in progress'
        : `${plan.openChange.kind} ${nameOf(plan.openChange.node)}`,
    ],
  ]
  return `${factLines(facts, view)}\n${formatTable(assignmentColumns, plan.items, view)}`
}

/** `plan explain` for people. */
export function explanationText(explanation: ExplainResource): string {
  return explanation.reasons.map((reason) => `${reason}\n`).join('')
}

const volumeColumns: readonly Column<VolumeItem>[] = [
  { title: 'CLAIM', of: ({ claim }) => claim },
  { title: 'NODE', of: ({ node }) => node || 'any' },
  {
    title: 'STATE',
    of: ({ state, isReleased }) => (isReleased && state === 'available' ? 'released' : state),
  },
  { title: 'SIZE', of: ({ bytes }) => (bytes === undefined ? '' : bytesText(bytes)) },
  { title: 'BACKUP', of: ({ protection = '' }) => protection },
  {
    title: 'AGE',
    of: ({ backup }) => (backup ? formatAge(Math.max(0, Date.now() - backup.takenAt * 1_000)) : ''),
  },
  { title: 'COPIES ON', of: ({ backup }) => backup?.places.join(', ') ?? '' },
  { title: 'VOLUME', of: ({ name }) => name, wide: true },
  { title: 'PATH', of: ({ path }) => path, wide: true },
]

export function volumesText({ source, items }: VolumeList, view: TableView): string {
  if (source === 'none') return 'This node has no list of volumes yet. It gets one from the Kubernetes API.\n'
  const note =
    source === 'cache' ? 'The Kubernetes API is not responding, so this list may be outdated.\n' : ''
  const problems = items.flatMap(({ claim, problem, remedy }) =>
    problem ? `${claim}: ${problem}. ${remedy}\n` : [],
  )
  const offline = items
    .filter(({ state, isNodeOffline }) => state === 'available' && isNodeOffline)
    .map(({ node }) => `The agent of ${node} does not answer. See \`muster why\`.\n`)
  return [formatTable(volumeColumns, items, view), ...new Set(offline), ...problems, note].join('')
}

const operationColumns: readonly Column<OperationItem>[] = [
  { title: 'KIND', of: ({ kind }) => kind },
  { title: 'OPERATION', of: ({ title }) => title },
  { title: 'PHASE', of: ({ phase }) => phase },
  { title: 'SIGNER', of: ({ signer = '' }) => signer.slice(0, 8) },
  { title: 'MESSAGE', of: ({ message = '' }) => message },
  { title: 'NODES', of: ({ nodes }) => nodes.join(', '), wide: true },
]

export function operationsText({ items, unknown }: OperationList, view: TableView): string {
  const notes = unknown
    .map((kind) => `No server can list the ${kind} operations. See \`muster why\`.\n`)
    .join('')
  return items.length === 0
    ? notes || 'No operation is under way.\n'
    : formatTable(operationColumns, items, view) + notes
}
