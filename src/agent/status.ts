import { isPodCondition } from '../core/model/readiness.ts'
import { splitRelays } from '../core/model/relay.ts'
import type { ConditionDraft, ConditionLog } from '../core/status/condition-log.ts'
import { draft, waitFor } from '../core/status/condition-log.ts'
import { buildStatus } from '../core/status/build-status.ts'
import { correctNumber } from '../core/status/phrases.ts'
import type { NodeStatus, StatusInput } from '../core/status/types.ts'
import { otherEpochOf } from '../core/status/other-epoch.ts'
import type { NodeView } from '../core/node.ts'
import type { Context, Feature } from './runtime/feature.ts'

/** What the agent knows and its core does not. */
export interface StatusSurroundings extends Partial<
  Pick<StatusInput, 'dials' | 'namedPeers' | 'relays' | 'publicDht' | 'clock'>
> {
  /** Whether the token contains the bootstrap setting. */
  readonly bootstrapInToken: boolean
  /** Why the state directory cannot be written; undefined if it can. */
  readonly storeFailure: string | undefined
  /** Milliseconds until the next discovery round; undefined if discovery is disabled. */
  readonly nextCallInMs: number | undefined
  /** Those of the features. */
  readonly conditions?: readonly ConditionDraft[]
}

/** By then, the other nodes take this one for dead. */
const hungWriteMs = 20_000

/** Hints for a node that refuses to vote for an initial plan, by reason. */
const refusalHints: Readonly<Record<string, string>> = {
  NotInstalled: 'Install this machine first: a live system cannot bootstrap a cluster.',
  NotAVoter:
    'No action needed: this node joins once the nodes in `bootstrap.voters` have bootstrapped the cluster.',
  TooManyForAuto: 'Set `muster.bootstrap.expect` to the number of nodes, on every node.',
}

/** The status of a running agent. What its features wait for comes first, in the order in which a step meets them. */
export function agentStatus(context: Context, features: readonly Feature[], log: ConditionLog): NodeStatus {
  const { agent, network, config, token } = context
  const view = agent.view()
  const surroundings = {
    clock: context.time.wallMs() / 1_000,
    bootstrapInToken: token.bootstrap !== undefined,
    storeFailure:
      agent.storeFailure ??
      agent.probeFailure ??
      (agent.blockedMs >= hungWriteMs ? 'A write to the disk hangs.' : undefined),
    nextCallInMs: network.nextCallInMs(),
    dials: network.peers(),
    namedPeers: [...config.discovery.staticPeers, ...splitRelays(token.bootstrapPeers).peers],
    relays: context.namedRelays(),
    publicDht: context.publicDht(),
    conditions: features.flatMap((one) => one.conditions?.(view) ?? []).filter((one) => one !== undefined),
  }
  const status = nodeStatus(view, surroundings, log)
  const waiting = features.toReversed().flatMap((one) => one.waiting?.() ?? [])
  return { ...status, waiting: [...waiting, ...status.waiting] }
}

/** Builds the status of a node from the view of its core and its surroundings. */
export function nodeStatus(view: NodeView, surroundings: StatusSurroundings, log: ConditionLog): NodeStatus {
  const { storeFailure } = surroundings
  const status = buildStatus(statusInput(view, surroundings), log)
  const hint = 'Free up disk space or repair the disk. This node cannot work until it can write.'
  const writable =
    storeFailure === undefined
      ? draft('StateWritable', 'true', 'Written', 'The state directory is writable.')
      : draft('StateWritable', 'false', 'CannotWrite', storeFailure, hint)
  const others = surroundings.conditions?.filter((one) => !isPodCondition(one)) ?? []
  const own = log.stamp([writable, ...others], view.now)
  const conditions = [...status.conditions, ...own]
  if (storeFailure === undefined) return { ...status, conditions }
  // While the disk is unwritable, the core is blocked and its view is stale, so this wait comes first.
  const message = `Waiting for the state directory to become writable: ${storeFailure}`
  const disk = { ...waitFor('disk', message), since: own[0]?.since ?? view.now }
  return { ...status, ready: false, waiting: [disk, ...status.waiting], conditions }
}

/** Why this node's identity or its memory of votes is in doubt; undefined if neither is. */
function identityDoubt({ quarantine, consensus }: NodeView): StatusInput['quarantine'] {
  if (quarantine !== undefined) {
    const hint =
      'The voters lift the quarantine if the original machine stays offline. If you know that it is permanently gone, run `muster identity keep`.'
    return { reason: 'HardwareDiffers', message: quarantine, hint }
  }
  if (!consensus.rolledBack) return undefined
  return {
    reason: 'RolledBackDisk',
    message:
      "This node's disk was restored to an older state and is missing votes that other voters have seen, so it no longer votes.",
    hint: 'Run `muster machine reset --level factory` to leave the cluster and rejoin as a new node.',
  }
}

/** A busy node may count as dead for some seconds, and its cluster is still there. */
const forkOutlivesMs = 30_000

/** Another cluster or epoch that still has live nodes, or a conflicting plan of this one. */
function forkOf(view: NodeView): StatusInput['fork'] {
  const { forks, membership, chain } = view
  const ours = chain.newest?.plan.header.clusterId
  const found = forks.map(({ clusterId, from }) => {
    const followers = membership.members.filter(
      ({ record, liveness, since }) =>
        record.plan.clusterId.startsWith(clusterId) &&
        (liveness === 'dead' ? view.now - since < forkOutlivesMs : liveness !== 'left'),
    )
    return { clusterId, holders: clusterId === ours ? [from] : followers.map(({ record }) => record.nodeId) }
  })
  return otherEpochOf(view) ?? found.find(({ holders }) => holders.length > 0)
}

function statusInput(view: NodeView, surroundings: StatusSurroundings): StatusInput {
  const { bootstrapInToken, nextCallInMs, dials = [], namedPeers = [] } = surroundings
  const { consensus, founding } = view
  const answered = new Set([...consensus.have, ...consensus.refusals.map(({ voter }) => voter)])
  const idle = consensus.stage === 'idle'
  return {
    now: view.now,
    clock: surroundings.clock ?? Date.now() / 1_000,
    self: view.self,
    view: view.membership,
    bootstrap: view.bootstrap,
    bootstrapInToken,
    identitiesSeen: view.seen.length,
    linkUp: view.linkUp,
    connected: view.connected,
    links: view.links,
    missingLinks: view.missingLinks,
    dials,
    namedPeers,
    relays: surroundings.relays,
    publicDht: surroundings.publicDht,
    spec: view.spec,
    refused: view.refusals.map(({ peer, address, code, detail }) => ({ peer, address, code, detail })),
    quarantine: identityDoubt(view),
    plan: view.chain.newest,
    isOnlyHolder: view.isOnlyHolder,
    ordered: view.statements.flatMap(({ statement }) =>
      statement.kind === 'remove' ? [statement.subject] : [],
    ),
    planning: view.planning,
    statements: view.statements,
    clusterObstacle:
      view.clusterObstacle ??
      // A pending node already reports that it is waiting for admission.
      (founding?.kind === 'refused' && founding.reason !== 'NotLetIn'
        ? {
            reason: founding.reason,
            message: founding.message,
            hint:
              founding.reason === 'TooManyIdentities'
                ? correctNumber({ bootstrapInToken })
                : (refusalHints[founding.reason] ?? ''),
          }
        : undefined),
    consensus: {
      leader: consensus.leader,
      have: idle ? 0 : consensus.have.length,
      need: idle ? 0 : consensus.need,
      missing: consensus.asked.filter((id) => !answered.has(id)),
      refusals: consensus.refusals,
      retryAt: consensus.nextAttemptAt,
    },
    founding: founding?.kind === 'waiting' ? founding.waiting : undefined,
    following: view.following,
    voteCheck: consensus.rolledBack ? undefined : consensus.voteCheck,
    discoveryAt: nextCallInMs === undefined ? undefined : view.now + nextCallInMs,
    fork: forkOf(view),
    gater: view.door,
    refusedPlan: view.refusedPlan,
    overlay: view.overlay,
    k3s: view.k3sObservation,
    pods: surroundings.conditions?.filter(isPodCondition),
    k3sCondition: view.k3s?.condition,
    isRidOfSecrets: view.isRidOfSecrets,
    k3sFailure: view.k3sFailure,
    settleAt:
      founding?.kind === 'waiting' && founding.waiting.for === 'time' ? view.now + view.holdMs : undefined,
  }
}
