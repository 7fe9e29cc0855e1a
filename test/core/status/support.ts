import type { K3sObservation } from '../../../src/core/k3s/types.ts'
import type { Condition } from '../../../src/core/model/condition.ts'
import type { MemberRecord, MembershipView } from '../../../src/core/model/member.ts'
import type { BootstrapSetting } from '../../../src/core/model/spec.ts'
import type { OverlayState } from '../../../src/core/overlay/intent.ts'
import { buildStatus } from '../../../src/core/status/build-status.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import type { NodeStatus, StatusInput } from '../../../src/core/status/types.ts'
import { defaultSpec } from '../../../src/core/model/spec.ts'
import { Site, node, nodes } from '../planner/site.ts'

export const overlay: OverlayState = {
  up: true,
  device: 'muster0',
  address4: '10.144.1.2',
  address6: 'fd12::2',
  mtu: 1_280,
  detail: '',
  peers: [],
}

export const k3s: K3sObservation = {
  installed: true,
  version: 'v1.36.3+k3s1',
  unit: 'running',
  runsAgent: false,
  detail: '',
  apiAnswers: true,
  ready: true,
  hasEtcdData: true,
  crashLooping: false,
  certificatesEnd: 'later',
  tombstone: false,
  caHash: '',
  configured: '',
  access: '',
  members: undefined,
}

/** A site whose cluster is active, with k3s ready on all machines. */
export function running(machines = 3, addresses = defaultSpec.addresses): Site {
  const site = new Site(machines, { addresses }).born()
  site.settle()
  for (const { record } of site.view().members) site.set(record.nodeId, { phase: 'k3s-ready' })
  return site
}

export function inputOf(site: Site, change: Partial<StatusInput> = {}): StatusInput {
  const { plan } = site
  return {
    now: site.now,
    clock: 0,
    self: node(1),
    view: site.view(),
    bootstrap: { mode: 'expect', expect: 3 },
    bootstrapInToken: false,
    identitiesSeen: site.view().members.length,
    linkUp: true,
    connected: nodes(2, 2),
    refused: [],
    quarantine: undefined,
    plan: plan === undefined ? undefined : site.certified(),
    ordered: [],
    planning: [],
    clusterObstacle: undefined,
    consensus: {
      leader: undefined,
      have: 0,
      need: 0,
      missing: [],
      refusals: [],
      retryAt: undefined,
    },
    founding: undefined,
    following: [],
    voteCheck: undefined,
    discoveryAt: undefined,
    fork: undefined,
    gater: {
      admission: 'open',
      fingerprint: '0123-4567-89ab-cdef',
      guests: [],
      isLetIn: true,
      fault: undefined,
      isTurnedAway: false,
      banned: [],
    },
    refusedPlan: undefined,
    overlay,
    k3s,
    k3sCondition: undefined,
    isRidOfSecrets: true,
    k3sFailure: '',
    settleAt: undefined,
    ...change,
  }
}

export function statusOf(input: StatusInput): NodeStatus {
  return buildStatus(input, new ConditionLog())
}

export function condition(input: StatusInput, type: string): Condition | undefined {
  return statusOf(input).conditions.find((one) => one.type === type)
}

/** The view with part of one member's record said otherwise. */
export function edited(view: MembershipView, id: string, change: Partial<MemberRecord>): MembershipView {
  return {
    ...view,
    members: view.members.map((member) =>
      member.record.nodeId === id ? { ...member, record: { ...member.record, ...change } } : member,
    ),
  }
}

/** The view of machines that all have this bootstrap setting. */
export function agreed(view: MembershipView, bootstrap: BootstrapSetting): MembershipView {
  return view.members.reduce((all, { record }) => edited(all, record.nodeId, { bootstrap }), view)
}
