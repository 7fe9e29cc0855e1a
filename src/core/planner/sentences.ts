import type { Cause, ServerEnd, WrittenCause } from '../model/cause.ts'
import { shortId } from '../model/ids.ts'
import type { NodeId } from '../model/ids.ts'
import type { Change } from '../model/plan.ts'
import { causeOfLevel1 } from './level1-causes.ts'
import type { PlanAction, FrozenKey, TicketFault, Wait } from './notes.ts'

// The planner's codes as sentences for users. No program reads them: decisions compare codes (notes.ts,
// model/cause.ts).

const ends: Readonly<Record<ServerEnd, string>> = {
  died: 'died',
  'lost-its-data': 'lost its data',
  banned: 'was banned',
  hung: 'hung',
}

/** Why a node has its role or was retired: what follows `h1 is a worker: `. */
export function causeText(cause: WrittenCause): string {
  if (typeof cause !== 'string') return causeSentence(cause)
  const known = causeOfLevel1(cause)
  return known === undefined ? cause : causeSentence(known)
}

function causeSentence(cause: Cause): string {
  switch (cause.code) {
    case 'joined':
      return 'joined as a worker'
    case 'returned':
      return 'rejoined as a worker'
    case 'left':
      return 'left the cluster'
    case 'removed-by-order':
      return 'removed by the operator'
    case 'banned':
      return 'banned by the operator'
    case 'not-in-team':
      return 'not one of the initial servers'
    case 'could-not-join':
      return 'could not join the control plane'
    case 'initialiser':
      return 'the first server, which creates the cluster'
    case 'team':
      return 'one of the initial servers'
    case 'dead-and-out-of-etcd':
      return 'dead, and no longer a member of etcd'
    case 'one-more-server':
      return `joins the control plane: ${cause.have} of ${cause.need} servers`
    case 'too-many-servers':
      return `left the control plane: the spec asks for ${cause.need} servers`
    case 'server-ended':
      return `left the control plane: ${endSentence(cause.end)}`
    case 'ended-while-joining':
      return `${ends[cause.end]} while joining the control plane`
    case 'waits-for-replacement':
      return `waits until a server that ${ends[cause.end]} is replaced`
    case 'serves-again':
      return `reinstated as a server: ${cause.for.map(shortId).join(', ')} ${ends[cause.end]}`
  }
}

function endSentence(end: ServerEnd): string {
  switch (end) {
    case 'died':
      return 'unreachable from a majority of the voters for too long'
    case 'hung':
      return 'its k3s hung'
    case 'lost-its-data':
      return 'its etcd data is lost'
    case 'banned':
      return 'banned by the operator'
  }
}

/** What a plan does. */
export function actionSentence(action: PlanAction): string {
  switch (action.code) {
    case 'activated':
      return 'All initial servers are ready: the cluster becomes active.'
    case 'epoch-begun':
      return `The operator begins epoch ${action.epoch}.`
    case 'history-dropped':
      return `The cluster takes in the nodes of ${action.history}.`
    case 'level-raised':
      return `All nodes support protocol level ${action.level}: the cluster switches to it.`
    case 'spec-changed':
      return `Signed request ${action.serial} changes the spec.`
    case 'access-changed':
      return `The operator changed the access settings: admission is ${action.admission}.`
    case 'nodes-banned':
      return `The operator banned ${named(action.nodes)}.`
    case 'channel-followed':
      return `The channel has a newer image: rolling out ${action.version}.`
    case 'rollout-ordered': {
      if (action.versions.length === 0) return 'The operator left the rollout without a target.'
      const what = `The operator requested a rollout of ${action.versions.join(' and ')}`
      return action.isPaused ? `${what} (paused).` : `${what}.`
    }
    case 'leases-over':
      return `The rollout no longer waits for ${named(action.nodes)} to reboot.`
    case 'lease-failed':
      return `The rollout is halted: ${shortId(action.node)} rolled back: ${action.fault}.`
    case 'leases-given':
      return `${named(action.nodes)} may reboot for the rollout.`
    case 'granted':
      return `${shortId(action.initialiser)} is the first server and creates the cluster (initial servers: ${action.servers}).`
    case 'grant-revoked':
      return `${shortId(action.from)} made no progress as the first server; ${shortId(action.initialiser)} creates the cluster instead.`
    case 'lan-numbered':
      return 'The LAN addresses are updated.'
    case 'nodes-joined':
      return `${action.nodes.length === 1 ? 'A node joins' : `${action.nodes.length} nodes join`}: ${named(action.nodes)}.`
    case 'node-retired':
      return `${action.name} ${action.cause === 'left' ? 'has left' : action.cause === 'banned' ? 'is banned' : 'is removed'}; its address ${action.address4} is released.`
    case 'voters-changed': {
      const why = action.forInitialiser
        ? 'A node that can be the first server becomes a voter'
        : 'The voters change'
      const changes = [
        ...action.joined.map((id) => `+${shortId(id)}`),
        ...action.gone.map((id) => `-${shortId(id)}`),
      ]
      return `${why}: ${changes.join(' ')}.`
    }
    case 'change-done':
      return doneSentence(action.change)
    case 'addition-given-up':
      return `Adding ${shortId(action.node)} as a server is cancelled: ${givenUpBecause(action)}.`
    case 'dead-goes-first':
      return `etcd cannot remove ${shortId(action.node)} before ${action.name}.`
    case 'member-left-over':
      return `${action.name} is a worker, but etcd still lists it: its member ${action.memberId} is removed.`
    case 'dead-and-out-of-etcd':
      return `${action.name} is dead and no longer in etcd.`
    case 'role-changed':
      return `${action.name} ${causeSentence(action.cause)
        .replace(/^left /, 'leaves ')
        .replace(/^reinstated /, 'is reinstated ')}.`
  }
}

function givenUpBecause({ cause, name }: Extract<PlanAction, { code: 'addition-given-up' }>): string {
  if (cause.code === 'could-not-join') return 'it could not join'
  return name === ''
    ? `it ${ends[cause.end]}`
    : `${name} ${ends[cause.end]}, and etcd accepts no new member until it is replaced`
}

function doneSentence({ kind, node }: Change): string {
  return kind === 'remove' ? `${shortId(node)} was removed from etcd.` : `${shortId(node)} has joined etcd.`
}

const ticketFaults: Readonly<Record<TicketFault, string>> = {
  'no-pass': 'not admitted (run `muster node admit`)',
  'used-before': 'removed from the cluster earlier (run `muster node admit` again)',
  'voucher-full': 'the voucher is used up (run `muster node admit`, or use a new voucher)',
  'voucher-over': 'the voucher has expired (run `muster node admit`, or use a new voucher)',
}

/** What the planner waits for. */
export function waitSentence(wait: Wait): string {
  switch (wait.code) {
    case 'all-is-well':
      return 'No changes are needed.'
    case 'just-booted':
      return 'Nodes have just booted; control plane changes wait until the grace period ends.'
    case 'no-list':
      return "No reachable server has reported etcd's member list for this plan yet."
    case 'lists-differ':
      return 'The servers list different etcd members; waiting until they agree.'
    case 'members-differ':
      return "etcd's members differ from the plan; a missing server rejoins automatically."
    case 'no-initialiser':
      return 'No reachable voter can run a k3s server. Check `muster.roles`, also in the rules under `machines:`.'
    case 'level-too-low':
      return 'The plan cannot change: some nodes are not known to run muster 0.5.0 or later. `muster get conditions` (AllUpgraded) lists them.'
    case 'too-old':
      return `${named(wait.nodes)} cannot join: its muster is too old for this cluster (protocol level ${wait.level}). Upgrade it.`
    case 'not-let-in':
      return `${named(wait.nodes)} cannot join: ${ticketFaults[wait.fault]}.`
    case 'spec-refused':
      return `Signed request ${wait.serial} is refused: ${frozenSentence(wait.frozen)}.`
    case 'team-not-ready':
      return `Waiting for ${shortId(wait.initialiser)} and the other initial servers to be ready.`
    case 'team-in-doubt':
      return `Waiting to see whether the initial servers are still reachable: ${named(wait.nodes)}.`
    case 'voters-cannot-leave':
      return `${named(wait.nodes)} cannot leave yet: too few other voters are reachable.`
    case 'leaver-needs-list':
      return `${wait.name} leaves as soon as a server has read etcd's member list.`
    case 'no-address':
      return `${wait.prefix} has no address left for ${named(wait.nodes)}.`
    case 'change-open':
      return `${shortId(wait.change.node)} ${wait.change.kind === 'remove' ? 'is being removed from' : 'is joining'} etcd; waiting for etcd's member list to match the plan.`
    case 'even-servers':
      return `${doneSentence(wait.change)} The number of servers (${wait.have}) is even: waiting for another healthy node to promote.`
    case 'no-etcd-quorum':
      return `etcd has no quorum: ${wait.have} of ${wait.servers} servers are reachable. Bring the others back: muster does not replace a lost majority.`
    case 'strange-members': {
      const members = wait.members.map((member) => `${member.id} at ${member.address}`).join(', ')
      return `etcd has a member that muster does not manage (${members}). Remove it manually: muster never does.`
    }
    case 'no-successor':
      return `${wait.names.join(', ')} is unreachable, and no healthy node can replace it.`
    case 'ban-unsafe':
      return `The ban of ${wait.nodes.map(shortId).join(', ')} would cost a quorum, and waits until the other servers are back. \`muster node ban --force\` bans anyway.`
    case 'config-first':
      return `${wait.names.join(', ')} must reboot into the site's current configuration before becoming a server. See \`muster rollout status\`; \`muster rollout resume --without NODE\` continues without a dead node.`
    case 'servers-halted':
      return `k3s has halted on ${wait.names.join(', ')}: no node can join etcd until that is fixed.`
    case 'leavers-stay':
      return `${wait.names.join(', ')} cannot leave yet: no healthy node can replace it.`
    case 'few-servers':
      return `${wait.have} of ${wait.need} servers: waiting for ${wait.need - wait.have > 1 ? 'two more healthy nodes' : 'one more healthy node'} that can be a server.`
  }
}

/** Why a spec may not follow another one: no full stop, since it may be a part of a sentence. */
export function frozenSentence(frozen: readonly FrozenKey[]): string {
  const detail = frozen.map(({ key, is, wanted }) => `${key} is ${is} and cannot become ${wanted}`)
  return `${detail.join('; ')}: this is fixed at bootstrap and must be the same on all servers`
}

function named(nodes: readonly NodeId[]): string {
  return nodes.map(shortId).join(', ')
}
