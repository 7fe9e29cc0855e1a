import { autoMinimum, charterQuorum, sameSetting } from '../consensus/terms.ts'
import type { NodeId } from '../model/ids.ts'
import { describeBootstrap } from '../model/spec.ts'
import { waitFor, type WaitingDraft } from './condition-log.ts'
import { heardAddresses } from './paths.ts'
import type { StatusInput } from './types.ts'
import { publicDhtSentence } from './public-dht.ts'
import { counted, listed, namesOf, sentence } from './phrases.ts'

/** How many machines the bootstrap setting requires before a charter can be made. */
export function machinesNeeded(input: StatusInput): number {
  const { bootstrap, founding } = input
  if (founding?.for === 'machines') return founding.need
  return charterQuorum(bootstrap, autoMinimum(1))
}

/** How many members are alive and can bootstrap a cluster with this node, itself included. */
export function machinesPresent(input: StatusInput): number {
  return input.founding?.for === 'machines' ? input.founding.have : living(input).length
}

/** What bootstrap waits for: an existing cluster, a blocker, more nodes, or time. */
export function bootstrapWaits(input: StatusInput): readonly WaitingDraft[] {
  if (input.following.length > 0) return confirmations(input)
  const refused = input.clusterObstacle
  if (refused !== undefined)
    return [waitFor(refused.reason === 'NotAVoter' ? 'founders' : 'operator', sentence(refused.message))]
  if (input.founding?.for === 'plan') return [existingCluster(input, input.founding.message)]
  if (machinesPresent(input) < machinesNeeded(input)) return [machines(input)]
  return settle(input)
}

/** The wait for the proposal, when nothing else is missing. */
export function proposalWait(input: StatusInput): WaitingDraft {
  const { leader, retryAt } = input.consensus
  const who =
    leader === undefined ? 'one of them' : leader === input.self ? 'this node' : namesOf(input)(leader)
  const message = `Enough nodes found (${machinesPresent(input)}, ${machinesNeeded(input)} needed): waiting for ${who} to propose the initial plan.`
  return waitFor('charter', message, { retryAt })
}

/** A peer has reported a cluster, and this node has no plan of it that it could follow. */
function existingCluster({ refusedPlan }: StatusInput, reported: string): WaitingDraft {
  if (refusedPlan === undefined) return waitFor('plan', sentence(reported))
  const { clusterId, message } = refusedPlan
  return waitFor(
    'operator',
    `Found existing cluster ${clusterId.slice(0, 8)}, but rejected its plan: ${message}.`,
  )
}

/** Join beats init: if a cluster exists, its voters have to confirm it. */
function confirmations(input: StatusInput): readonly WaitingDraft[] {
  const name = namesOf(input)
  return input.following.map(({ clusterId, generation, have, need, missing }) => {
    const silent = missing.map(name)
    const unproven = input.gater.guests.filter(({ nodeId }) => missing.includes(nodeId))
    const cause =
      unproven.length === 0
        ? `no answer from ${listed(silent)}.`
        : `${listed(unproven.map(({ hostname, nodeId }) => hostname || name(nodeId)))} answered, but without a join ticket from the operator key in this node's token. If that is your cluster, run \`muster node admit HOSTNAME --operator-key FILE\` with that key on each of those nodes.`
    const message = `Found existing cluster ${clusterId.slice(0, 8)} (generation ${generation}). This node joins once ${need} of its voters confirm it; ${cause}`
    return waitFor('voters', message, { have: have.length, need, missing: silent })
  })
}

function machines(input: StatusInput): WaitingDraft {
  const name = namesOf(input)
  const have = machinesPresent(input)
  const need = machinesNeeded(input)
  const { self, bootstrap, founding, view } = input
  const others = view.members.filter(({ record }) => record.nodeId !== self && record.facts.durable)
  // Under `auto`, the operator may have excluded some of them.
  const isMissed = (id: NodeId): boolean =>
    bootstrap.mode !== 'auto' || founding?.missing.includes(id) !== false
  const silent = others
    .filter(({ record, liveness }) => liveness !== 'alive' && isMissed(record.nodeId))
    .map(({ record }) => record.nodeId)
  // Missing machines that have a name: from the setting, or because this machine once heard of them.
  const listedIds = founding?.missing ?? (bootstrap.mode === 'voters' ? bootstrap.voters : [])
  const known = new Set(view.members.map(({ record }) => record.nodeId))
  const absent = [...new Set([...silent, ...listedIds.filter((id) => id !== self && !known.has(id))])]
  const differing = differs(input)
  const unmet =
    bootstrap.mode === 'voters'
      ? 0
      : Math.max(0, input.identitiesSeen - known.size - absent.filter((id) => !known.has(id)).length)
  const heard = heardAddresses(input)
  const strangers = Math.max(
    0,
    need - have - absent.length - differing.length - Math.max(unmet, heard.length),
  )
  const missing = absent.map(name)
  const unknown = strangers + Math.max(0, unmet - heard.length)
  const details = [
    ...(missing.length === 0 ? [] : [`unreachable: ${listed(missing)}`]),
    ...(differing.length === 0 ? [] : [`different settings: ${listed(differing.map(name))}`]),
    ...(heard.length === 0 ? [] : [`heard, but not answering: ${listed(heard)}`]),
    ...(unmet <= heard.length
      ? []
      : [`${unmet - heard.length} discovered but not connected (\`muster get peers\`)`]),
    ...(strangers === 0 ? [] : [`${strangers} not discovered yet`]),
  ]
  return {
    for: 'machines',
    have,
    need,
    missing: [...missing, ...differing.map(name), ...heard, ...(unknown === 0 ? [] : [`${unknown} unknown`])],
    unknown,
    retryAt: input.discoveryAt,
    message: `Waiting for nodes (${describeBootstrap(bootstrap)}): ${have} of ${need} found; ${details.join('; ')}.${strangers === 0 ? '' : publicDhtSentence(input.publicDht)}`,
  }
}

/** Living members with another configuration: they do not count, and the user must learn of it. */
function differs(input: StatusInput): readonly NodeId[] {
  const counted = input.founding?.for === 'machines' ? input.founding.have : undefined
  if (counted === undefined) return []
  const own = input.view.members.find(({ record }) => record.nodeId === input.self)?.record
  return living(input).filter((id) => {
    const record = input.view.members.find((member) => member.record.nodeId === id)?.record
    if (own === undefined || record === undefined || id === input.self) return false
    return record.specHash !== own.specHash || !sameSetting(record.bootstrap, input.bootstrap)
  })
}

function settle(input: StatusInput): readonly WaitingDraft[] {
  const { settleAt, now, bootstrap } = input
  if (settleAt === undefined || settleAt <= now) return []
  const have = machinesPresent(input)
  const message =
    bootstrap.mode === 'auto'
      ? `${counted(have, 'node')} found. Bootstrap starts once no new node has appeared for a while.`
      : machinesNeeded(input) > 1
        ? `${counted(have, 'node')} found. Bootstrap is held back by \`bootstrap: delay\`.`
        : `${input.linkUp ? 'Looking' : 'Waiting for a network link, to look'} for an existing cluster before this node bootstraps one.`
  return [waitFor('settle time', message, { have, need: machinesNeeded(input), retryAt: settleAt })]
}

function living(input: StatusInput): readonly NodeId[] {
  const { bootstrap, self } = input
  return input.view.members
    .filter(
      ({ record, liveness }) =>
        (liveness === 'alive' || record.nodeId === self) &&
        record.facts.durable &&
        (bootstrap.mode !== 'voters' || bootstrap.voters.includes(record.nodeId)),
    )
    .map(({ record }) => record.nodeId)
}
