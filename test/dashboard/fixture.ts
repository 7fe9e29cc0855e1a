import type { NodeReport, SiteEvent, SiteNode, SiteResource } from '../../src/api/site-resources.ts'
import type { SiteFacts } from '../../src/site-view/present.ts'

const timeMs = Date.parse('2026-03-01T12:00:00Z')

export function idOf(index: number): string {
  return `12D3KooW${'a'.repeat(41)}${String(index + 111).replaceAll('0', 'z')}`
}

/** A healthy site with three servers. The nodes in `lost` are unreachable. */
export function siteFixture(count: number, lost: readonly number[] = []): SiteResource {
  const indexes = Array.from({ length: count }, (_, index) => index)
  const nodeOf = (index: number): SiteNode => ({
    nodeId: idOf(index),
    name: `edge-${index + 1}`,
    hostname: `edge-${index + 1}`,
    self: index === 0,
    role: index < 3 ? 'control-plane' : 'worker',
    witness: false,
    voter: index < 3,
    zone: count > 20 ? `hall-${'abc'[index % 3]}` : '',
    address4: `10.144.${index}.${((index * 37) % 250) + 1}`,
    address6: `fd7a:115c::${index + 1}`,
    addresses: [`192.0.2.${index + 1}`],
    version: '0.3.0',
    k3sVersion: 'v1.36.3+k3s1',
    imageVersion: '1.4.0',
    since: 0,
    phase: 'k3s-ready',
    note: '',
    generation: 7,
    report: reportOf(index),
    ...(lost.includes(index)
      ? { liveness: 'dead', health: 'unknown', knowledge: 'silent', summary: 'Unreachable.', ageMs: 95_000 }
      : { liveness: 'alive', health: 'ready', knowledge: 'current', summary: 'Ready.', ageMs: 1_000 }),
  })
  const reportOf = (index: number): NodeReport => ({
    ready: true,
    phase: 'k3s',
    problems: lost.slice(0, 1).map((one) => ({
      type: 'MembersHeard',
      reason: 'MembersSilent',
      message: `edge-${one + 1} has been unreachable for 95 seconds.`,
      hint: 'Check that it is powered on. `muster get peers` shows the last error.',
      forMs: 95_000,
    })),
    waiting: [],
    usage: {
      cpus: 4,
      load: 0.3 + ((index * 7) % 20) / 10,
      memoryBytes: 100,
      memoryAvailableBytes: 70 - ((index * 13) % 40),
      diskBytes: 100,
      diskAvailableBytes: 80 - ((index * 19) % 75),
      uptimeSeconds: 400_000,
    },
    paths: indexes
      .filter((to) => to !== index)
      .map((to) => ({
        to: idOf(to),
        kind: lost.includes(to) ? 'broken' : index === 7 && to % 4 === 1 && to < 12 ? 'relayed' : 'lan',
        relay: '',
        rttMs: 0.4,
      })),
    pathCounts: { lan: count - 1, direct: 0, relayed: 0, broken: 0 },
  })
  const nodes = indexes.map(nodeOf)
  return {
    apiVersion: 'muster/v1',
    kind: 'Site',
    now: 1_000_000,
    time: new Date(timeMs).toISOString(),
    via: { nodeId: idOf(0), name: 'edge-1' },
    networkId: 'network',
    plan: { clusterId: '3f9c0a7be512d4', generation: 7, hash: 'hash', phase: 'active', epoch: 0, level: 3 },
    quorum: {
      voters: 3,
      alive: nodes.filter(({ voter, liveness }) => voter && liveness === 'alive').length,
      need: 2,
    },
    health: lost.length === 0 ? 'ready' : 'degraded',
    summary: '',
    nodes,
    rollout: null,
    backups: {
      status: 'true',
      reason: 'Recent',
      message: '',
      hint: '',
      latest: { id: 'ab'.repeat(32), takenAt: timeMs / 1_000 - 1_500, holders: [idOf(0), idOf(1)] },
    },
    admission: 'approve',
    pending: [],
  }
}

/** The same site during a rollout, with a pending machine. */
export function busy(site: SiteResource): SiteResource {
  return {
    ...site,
    pending: [
      {
        nodeId: idOf(500),
        hostname: 'edge-new',
        fingerprint: '12ab-34cd-56ef-7890',
        since: 960_000,
        fault: '',
      },
    ],
    rollout: {
      state: 'going',
      reason: 'NothingOrdered',
      message: 'edge-3 is rebooting.',
      hint: '',
      target: 'image 1.5.0',
      nodes: site.nodes.map(({ nodeId, name }, index) => ({
        nodeId,
        name,
        progress: index < 2 ? 'done' : index === 2 ? 'restarting' : 'ready',
        detail: '',
      })),
    },
  }
}

export function eventFixture(
  secondsAgo: number,
  code: string,
  message: string,
  level: SiteEvent['level'] = 'info',
): SiteEvent {
  const time = new Date(timeMs - secondsAgo * 1_000).toISOString()
  return {
    id: `${code}${secondsAgo}`,
    time,
    level,
    code,
    message,
    subject: '',
    fields: {},
    generation: 7,
    seenBy: ['edge-1'],
  }
}

export function factsFixture(site: SiteResource): SiteFacts {
  const joined = eventFixture(4_000, 'NodeJoined', 'edge-3 joined the cluster as a server.')
  const events = [
    eventFixture(90_000, 'Bootstrapped', 'The cluster was bootstrapped with 3 nodes.'),
    joined,
    eventFixture(1_500, 'BackupTaken', 'edge-1 took a backup of revision 5120.'),
    eventFixture(700, 'NodeLost', 'edge-2 is unreachable: powered off or cut off from the network.', 'warn'),
    eventFixture(610, 'NodeBack', 'edge-2 is back after 90 seconds.'),
  ]
  const plan = {
    epoch: 0,
    phase: 'active',
    voters: ['edge-1', 'edge-2', 'edge-3'],
    time: joined.time,
  } as const
  return {
    site,
    events,
    plans: [
      { ...plan, generation: 6, changes: [joined] },
      {
        ...plan,
        generation: 7,
        changes: [
          eventFixture(9, 'NodeRemoved', 'edge-0 was removed.'),
          eventFixture(9, 'SpecChanged', 'timers.dead_after: 5m to 1m.'),
        ],
      },
    ],
    backups: [
      {
        id: 'ab'.repeat(32),
        clusterId: '3f9c0a7be512d4',
        epoch: 0,
        history: 'history',
        revision: 5_120,
        takenAt: timeMs / 1_000 - 1_500,
        bytes: 4_200_000,
        holders: [idOf(0), idOf(1)],
        isPinned: false,
        k3sVersion: 'v1.36.3+k3s1',
        signer: idOf(0),
      },
    ],
  }
}

/** The same site with the application `shop`, and with these conditions false on every node. */
export function withShop(
  site: SiteResource,
  ...problems: readonly (readonly [type: string, message: string, hint?: string])[]
): SiteResource {
  const running = { release: 'ab', version: '2.4' }
  const more = problems.map(([type, message, hint = '']) => ({
    type,
    reason: 'Broken',
    message,
    hint,
    forMs: 0,
  }))
  const notes = ['For the data from before the change to 2.4: muster volume restore shop/db --at 3h']
  const shop = {
    name: 'shop',
    namespace: 'shop',
    serial: 1,
    step: 'running',
    message: '',
    wanted: running,
    running,
  } as const
  return {
    ...site,
    nodes: site.nodes.map(({ report, ...node }) => ({
      ...node,
      report: report && { ...report, problems: [...report.problems, ...more] },
    })),
    applications: [{ ...shop, previous: null, isRollback: false, channel: '', lacking: [], notes }],
  }
}
