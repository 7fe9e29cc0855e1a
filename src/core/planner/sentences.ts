import type { Cause, ServerEnd, WrittenCause } from '../model/cause.ts'
import { shortId } from '../model/ids.ts'
import type { NodeId } from '../model/ids.ts'
import type { Change } from '../model/plan.ts'
import type { Deed, FrozenKey, PassFault, Wait } from './notes.ts'

// What the planner says, as sentences for people. Nothing reads them: decisions compare codes (notes.ts, model/cause.ts).

const ends: Readonly<Record<ServerEnd, string>> = {
  died: 'died',
  'lost-its-data': 'lost its data',
  banned: 'was banned',
}

/** Why a node has its role or was retired: what follows `h1 is a worker: `. */
export function causeText(cause: WrittenCause): string {
  return typeof cause === 'string' ? cause : causeSentence(cause)
}

export function causeSentence(cause: Cause): string {
  switch (cause.code) {
    case 'joined':
      return 'joined as a worker'
    case 'returned':
      return 'came back as a worker'
    case 'left':
      return 'left the cluster'
    case 'removed-by-order':
      return 'removed by the operator'
    case 'banned':
      return 'banned by the operator'
    case 'not-in-team':
      return 'not in the present team'
    case 'could-not-join':
      return 'could not join the control plane'
    case 'initialiser':
      return 'initialiser: makes the cluster'
    case 'team':
      return 'joins the initialiser before the cluster opens'
    case 'dead-and-out-of-etcd':
      return 'dead, and no longer a member of etcd'
    case 'one-more-server':
      return `joins the control plane: ${cause.have} of ${cause.need} servers`
    case 'too-many-servers':
      return `left the control plane: the spec wants ${cause.need} servers`
    case 'server-ended':
      return `left the control plane: ${endSentence(cause.end)}`
    case 'ended-while-joining':
      return `${ends[cause.end]} before it had joined the control plane`
    case 'waits-for-replacement':
      return `waits until a server that ${ends[cause.end]} is replaced`
    case 'serves-again':
      return `serves again: ${cause.for.map(shortId).join(', ')} ${ends[cause.end]}`
  }
}

function endSentence(end: ServerEnd): string {
  switch (end) {
    case 'died':
      return 'dead: a majority of the voters has not heard of it for long'
    case 'lost-its-data':
      return 'the data of its etcd member are gone'
    case 'banned':
      return 'the operator banned it'
  }
}

/** What a plan does. */
export function deedSentence(deed: Deed): string {
  switch (deed.code) {
    case 'activated':
      return 'The whole team is ready: the cluster becomes active.'
    case 'level-raised':
      return `All machines understand level ${deed.level}: the cluster uses it.`
    case 'spec-changed':
      return `The operator's request ${deed.serial} changes the spec.`
    case 'access-changed':
      return `The operator decides who comes in: admission is ${deed.admission}.`
    case 'nodes-banned':
      return `The operator banned ${named(deed.nodes)}.`
    case 'rollout-ordered': {
      if (deed.versions.length === 0) return 'The operator ends the roll-out.'
      const what = `The operator brings all machines to ${deed.versions.join(' and ')}`
      return deed.isPaused ? `${what}, but not now: the roll-out is paused.` : `${what}.`
    }
    case 'turns-over':
      return `The turn of ${named(deed.nodes)} to restart is over.`
    case 'turn-failed':
      return `The roll-out is halted: ${shortId(deed.node)} went back to what it had: ${deed.fault}.`
    case 'turns-given':
      return `${named(deed.nodes)} may restart for the roll-out.`
    case 'granted':
      return `${shortId(deed.initialiser)} may create the cluster, with a team of ${deed.servers}.`
    case 'grant-revoked':
      return `The grant of ${shortId(deed.from)} is revoked; ${shortId(deed.initialiser)} may create the cluster.`
    case 'nodes-joined':
      return `${deed.nodes.length === 1 ? 'A node joins' : `${deed.nodes.length} nodes join`}: ${named(deed.nodes)}.`
    case 'node-retired':
      return `${deed.name} ${deed.cause === 'left' ? 'has left' : deed.cause === 'banned' ? 'is banned' : 'is removed'}; its address ${deed.address4} becomes free.`
    case 'voters-changed': {
      const why = deed.forInitialiser
        ? 'A machine that can make the cluster becomes a voter'
        : 'The voters change'
      const changes = [
        ...deed.joined.map((id) => `+${shortId(id)}`),
        ...deed.gone.map((id) => `-${shortId(id)}`),
      ]
      return `${why}: ${changes.join(' ')}.`
    }
    case 'change-done':
      return doneSentence(deed.change)
    case 'addition-given-up':
      return `The addition of ${shortId(deed.node)} is given up: ${givenUpBecause(deed)}.`
    case 'dead-goes-first':
      return `etcd cannot remove ${shortId(deed.node)} before ${deed.name}.`
    case 'member-left-over':
      return `${deed.name} is a worker, but etcd still lists it: its member ${deed.memberId} is removed.`
    case 'dead-and-out-of-etcd':
      return `${deed.name} is dead and no longer in etcd.`
    case 'role-changed':
      return `${deed.name} ${causeSentence(deed.cause).replace(/^left /, 'leaves ')}.`
  }
}

function givenUpBecause({ cause, name }: Extract<Deed, { code: 'addition-given-up' }>): string {
  if (cause.code === 'could-not-join') return 'it could not join'
  return name === ''
    ? `it ${ends[cause.end]}`
    : `${name} ${ends[cause.end]}, and etcd takes in nobody before it is replaced`
}

function doneSentence({ kind, node }: Change): string {
  return kind === 'remove' ? `${shortId(node)} is out of etcd.` : `${shortId(node)} has joined etcd.`
}

const passFaults: Readonly<Record<PassFault, string>> = {
  'no-pass': 'the operator has not let it in (`muster admit`)',
  'used-before': 'it was in the cluster before, and needs a new pass (`muster admit`)',
  'voucher-full': 'as many machines as its voucher allows are in (`muster admit`, or another voucher)',
  'voucher-over': 'the date of its voucher has passed (`muster admit`, or another voucher)',
}

/** What the planner waits for. */
export function waitSentence(wait: Wait): string {
  switch (wait.code) {
    case 'all-is-well':
      return 'All is as it should be.'
    case 'just-booted':
      return 'Machines have just booted; the control plane is left alone for a while.'
    case 'no-list':
      return 'No live server has signed an etcd member list for this plan yet.'
    case 'lists-differ':
      return 'The servers list different etcd members; waiting until they agree.'
    case 'members-differ':
      return "etcd's members differ from the plan; a missing server joins again by itself."
    case 'no-initialiser':
      return 'No voter that is alive can run a k3s server.'
    case 'too-old':
      return `${named(wait.nodes)} cannot join: muster there is too old for this cluster (level ${wait.level}). Upgrade it.`
    case 'not-let-in':
      return `${named(wait.nodes)} cannot come in: ${passFaults[wait.fault]}.`
    case 'spec-refused':
      return `The operator's request ${wait.serial} is refused: ${frozenSentence(wait.frozen)}.`
    case 'team-not-ready':
      return `Waiting for the team of ${shortId(wait.initialiser)} to be ready.`
    case 'team-in-doubt':
      return `Waiting to see whether ${named(wait.nodes)}, of the first team, can still be reached.`
    case 'voters-cannot-leave':
      return `${named(wait.nodes)} cannot leave yet: too few other voters are alive.`
    case 'leaver-needs-list':
      return `${wait.name} leaves as soon as a server has read etcd's member list.`
    case 'no-address':
      return `${wait.prefix} has no address left for ${named(wait.nodes)}.`
    case 'change-open':
      return `${shortId(wait.change.node)} ${wait.change.kind === 'remove' ? 'is removed from' : 'joins'} etcd; waiting for a member list that equals the plan.`
    case 'even-servers':
      return `${doneSentence(wait.change)} ${wait.have} servers are an even number: waiting for one more that is healthy.`
    case 'no-etcd-quorum':
      return `etcd has no quorum: ${wait.have} of ${wait.servers} servers are alive. Switch the others on again: a lost majority is not replaced.`
    case 'strange-members': {
      const members = wait.members.map((member) => `${member.id} at ${member.address}`).join(', ')
      return `etcd has a member that is in no plan (${members}): muster never removes it. Remove it by hand.`
    }
    case 'no-successor':
      return `${wait.names.join(', ')} is silent, and no healthy machine can take its place.`
    case 'servers-halted':
      return `${wait.names.join(', ')} has halted: no machine can join etcd until it continues.`
    case 'leavers-stay':
      return `${wait.names.join(', ')} cannot leave yet: no healthy machine can take its place.`
    case 'few-servers':
      return `${wait.have} of ${wait.need} servers: waiting for ${wait.need - wait.have > 1 ? 'two more healthy machines' : 'one more healthy machine'} that can be a server.`
  }
}

/** Why a spec may not follow another one: no full stop, since it may be a part of a sentence. */
export function frozenSentence(frozen: readonly FrozenKey[]): string {
  const detail = frozen.map(({ key, is, wanted }) => `${key} is ${is} and cannot become ${wanted}`)
  return `${detail.join('; ')}: this was fixed at the founding, and must be the same on all servers`
}

function named(nodes: readonly NodeId[]): string {
  return nodes.map(shortId).join(', ')
}
