import { isHalt } from '../k3s/decision.ts'
import { offTexts } from '../k3s/types.ts'
import { fullMeshMax } from '../membership/contacts.ts'
import { type NodeId, shortId } from '../model/ids.ts'
import { serversOf } from '../planner/evidence.ts'
import { waitSentence } from '../planner/sentences.ts'
import { majorityOf } from '../model/majority.ts'
import { membersById } from '../model/member.ts'
import { describeBootstrap } from '../model/spec.ts'
import { multiaddrHost } from '../overlay/path.ts'
import { admission, isOutside, planTrusted } from './admission.ts'
import {
  addressFree,
  allUpgraded,
  bootstrapAgreed,
  departed,
  hostnameUnique,
  specAgreed,
} from './agreement.ts'
import { type ConditionDraft, draft, relayed } from './condition-log.ts'
import { etcdQuorum, etcdRedundant } from './etcd.ts'
import { isAboutSelf, lockoutOf } from './lockout.ts'
import {
  addressText,
  heardAddresses,
  natRemedy,
  peersReachable,
  relaysConnected,
  serversTogether,
  silentWithoutLink,
  unreachedPeers,
} from './paths.ts'
import { podNetworkFree } from './pod-network.ts'
import { rolledOut } from './rollout.ts'
import { membersHeard } from './silence.ts'
import { etcdWritable, k3sDiskSpace } from './storage.ts'
import type { StatusInput } from './types.ts'
import { publicDhtRemedy, publicDhtSentence } from './public-dht.ts'
import { autoCaveat } from './why.ts'
import {
  aliveAmong,
  are,
  canDecide,
  correctNumber,
  counted,
  listed,
  lostMajorityHint,
  missedOrHere,
  namesOf,
  otherNodes,
  runningHint,
  sentence,
} from './phrases.ts'

/** Conditions that need the cluster's gossip, which only its nodes receive. */
const ofMembers: ReadonlySet<string> = new Set([
  'MembersHeard',
  'HostnameUnique',
  'SpecAgreed',
  'RolledOut',
  'VotersQuorum',
  'EtcdQuorum',
  'EtcdRedundant',
])

const notAMember = draft('MembersHeard', 'unknown', 'NotAMember', 'This node is not a member of the cluster.')

/** All conditions of a node, in the order in which they matter on its way to a ready k3s. */
export function conditionsOf(input: StatusInput): readonly ConditionDraft[] {
  const conditions = judgeAll(input)
  const body = input.plan?.plan.body
  if (body === undefined || body.assignments.some(({ nodeId }) => nodeId === input.self)) return conditions
  const hasLeft = departed(input).length > 0
  if (!hasLeft && !isOutside(input)) return conditions
  return conditions.map((one) =>
    ofMembers.has(one.type) || (hasLeft && one.type === 'PeersFound')
      ? { ...notAMember, type: one.type }
      : one,
  )
}

function judgeAll(input: StatusInput): readonly ConditionDraft[] {
  const lockout = lockoutOf(input)
  return [
    identityTrusted(input),
    ...(lockout === undefined ? [] : [lockout]),
    ...departed(input),
    peersFound(input),
    ...peersReachable(input),
    ...relaysConnected(input),
    membersHeard(input),
    peersTrusted(input),
    admission(input),
    ...planTrusted(input),
    hostnameUnique(input),
    specAgreed(input),
    allUpgraded(input),
    rolledOut(input),
    bootstrapAgreed(input),
    chartered(input),
    noFork(input),
    addressFree(input),
    ...podNetworkFree(input),
    votersQuorum(input),
    ...serversTogether(input),
    clusterActive(input),
    overlayReady(input),
    k3sInstalled(input),
    k3sDiskSpace(input),
    etcdQuorum(input),
    etcdWritable(input),
    etcdRedundant(input),
    k3sReady(input),
    ...(input.pods ?? []),
  ]
}

function identityTrusted({ quarantine }: StatusInput): ConditionDraft {
  return quarantine === undefined
    ? draft('IdentityTrusted', 'true', 'Trusted', "No other machine is known to use this node's key.")
    : { type: 'IdentityTrusted', status: 'false', ...quarantine }
}

function peersFound(input: StatusInput): ConditionDraft {
  const { connected, linkUp, view } = input
  const others = missedOrHere(input).filter(
    ({ record }) => record.nodeId !== input.self && !input.gater.banned.includes(record.nodeId),
  )
  const known = others.length
  const lockout = lockoutOf(input)
  if (connected.length > 0) {
    // In a large cluster, no node connects to all others.
    const apart = others
      .filter(({ record, liveness }) => liveness !== 'left' && !connected.includes(record.nodeId))
      .map(({ record }) => namesOf(input)(record.nodeId))
    const named = apart.length > 0 && view.members.length <= fullMeshMax
    const without = named ? `; no connection to ${listed(apart)}` : ''
    return draft(
      'PeersFound',
      'true',
      'Connected',
      `Connected to ${connected.length} of ${counted(known, 'known peer')}${without}.`,
    )
  }
  if (input.bootstrap.mode === 'expect' && input.bootstrap.expect === 1 && known === 0) {
    return draft('PeersFound', 'true', 'Single', 'This node is configured to start alone.')
  }
  if (known === 0 && input.plan !== undefined && otherNodes(input).length === 0 && lockout === undefined) {
    return draft('PeersFound', 'true', 'Single', 'This is the only node in the cluster.')
  }
  if (linkUp && lockout !== undefined)
    return draft(
      'PeersFound',
      'false',
      'Refused',
      'The cluster refuses connections from this node.',
      lockout.hint,
    )
  if (!linkUp) {
    return draft(
      'PeersFound',
      'false',
      'NoLink',
      'No network link is up.',
      "Check this machine's cable, switch port and IP address.",
    )
  }
  const heard = known === 0 ? heardAddresses(input) : []
  if (heard.length > 0)
    return draft(
      'PeersFound',
      'false',
      'NoAnswer',
      `This network token was heard from ${listed(heard, 3)}, but no connection succeeds.`,
      "Multicast arrives, so look for client isolation on the access point or the switch, or a firewall that blocks muster's port. Also check that the machine is still on.",
    )
  // With one peer, nothing suggests that the fault is here. Nor does it if this node still has its quorum.
  if (known > 0 && input.plan !== undefined && (known === 1 || canDecide(input))) {
    const names = listed(others.map(({ record }) => namesOf(input)(record.nodeId)))
    const hint =
      runningHint(input, otherNodes(input)) ??
      `Check that ${names} ${are(known)} powered on, then check the cables, switches and firewalls on the way.`
    return { ...foundNobody(input, known), hint }
  }
  return foundNobody(input, known)
}

/** @param known how many peers this node knows of */
function foundNobody({ plan, namedPeers = [], publicDht }: StatusInput, known: number): ConditionDraft {
  const silent =
    namedPeers.length === 0 ? '' : ` No node answers at ${listed(namedPeers.map(addressText), 3)}.`
  const tried = `${silent}${publicDhtSentence(publicDht)}`
  const hint =
    plan === undefined
      ? "Check that all nodes have the same token and that the firewall allows muster's port."
      : "Check this machine's cable, switch port and IP address, and that the firewall allows muster's port."
  const more = plan === undefined ? ' Without multicast, list one of them under `muster.peers`.' : ''
  return draft(
    'PeersFound',
    'false',
    known === 0 ? 'Alone' : 'Disconnected',
    known === 0
      ? `No other node with this network token has been found yet.${tried}`
      : `${known === 1 ? 'The only known peer is unreachable' : `None of the ${known} known peers is reachable`}.${tried}`,
    publicDht?.kind === 'unreachable'
      ? publicDhtRemedy
      : namedPeers.length === 0 && publicDht === undefined
        ? `${hint}${more}`
        : `${hint} ${natRemedy}`,
  )
}

/**
 * The refused peers, without false alarms. A node that expects another identity at our address (after a reinstall)
 * hangs up like one with another token. Refusing a banned node is no fault either.
 */
function refusedPeers({ refused, view, gater, connected }: StatusInput): StatusInput['refused'] {
  const hostOf = (address: string): string => multiaddrHost(address)?.split('%')[0] ?? address
  const here = new Set(
    view.members.flatMap(({ record, liveness }) =>
      liveness === 'alive' || liveness === 'suspect' ? record.endpoints.map(hostOf) : [],
    ),
  )
  // An overloaded member hangs up too. If its machine has another token now, a dial shows that.
  const isMembers = ({ address, detail }: StatusInput['refused'][number]): boolean =>
    here.has(hostOf(address)) ||
    (detail.includes('inbound') &&
      view.members.some(({ record }) => record.endpoints.map(hostOf).includes(hostOf(address))))
  // A second connection with a rotated secret may be refused while the first one stays up.
  const isAdmitted = (peer: string, code: string): boolean =>
    code === 'NotAdmitted' && connected.includes(peer)
  return refused.filter((one) =>
    one.peer === undefined
      ? one.code !== 'ForeignNetwork' || !isMembers(one)
      : !isAboutSelf(one) && !gater.banned.includes(one.peer) && !isAdmitted(one.peer, one.code),
  )
}

function peersTrusted(input: StatusInput): ConditionDraft {
  const refused = refusedPeers(input)
  const [first] = refused
  if (first === undefined) return draft('PeersTrusted', 'true', 'NoneRefused', 'No peer was refused.')
  const name = namesOf(input)
  const known = membersById(input.view)
  const lines = refused.map(({ peer, address, code, detail }) => {
    const who =
      peer !== undefined && known.has(peer)
        ? name(peer)
        : (multiaddrHost(address) ?? (peer === undefined ? address : name(peer)))
    if (code === 'ForeignNetwork') return `${who} has a different network token`
    return `${who}: ${code}${detail === '' ? '' : `, ${detail}`}`
  })
  const codes = new Set(refused.map((one) => one.code))
  const hint = codes.has('ForeignNetwork')
    ? "A machine on this network has a different token. If it should join, give it this cluster's token."
    : codes.has('ProtocolVersion')
      ? 'Upgrade muster on the older nodes.'
      : codes.has('NotAdmitted')
        ? 'If a machine has an old token, give it the one that `muster token show` prints on a cluster node.'
        : 'Check these machines: they violate the protocol or are not admitted.'
  return draft('PeersTrusted', 'false', first.code, `Refused: ${listed([...new Set(lines)], 3)}.`, hint)
}

function chartered(input: StatusInput): ConditionDraft {
  const { plan, consensus } = input
  if (plan !== undefined) {
    const { clusterId, generation } = plan.plan.header
    return draft(
      'Chartered',
      'true',
      'Certified',
      `Cluster ${clusterId.slice(0, 8)} exists; this node has plan generation ${generation}.`,
    )
  }
  const lockout = lockoutOf(input)
  if (lockout !== undefined) return { ...lockout, type: 'Chartered' }
  // A cluster has answered, so nothing that would block a bootstrap matters here.
  if (input.gater.isTurnedAway)
    return draft('Chartered', 'false', 'Waiting', 'A cluster exists, and has not admitted this machine yet.')
  const crowd = tooMany(input)
  if (crowd !== undefined) return crowd
  if (input.clusterObstacle !== undefined) {
    const { reason, message, hint } = input.clusterObstacle
    return relayed('Chartered', reason, sentence(message), hint)
  }
  const [refusal] = consensus.refusals
  if (refusal !== undefined) {
    return relayed(
      'Chartered',
      refusal.reason,
      `${namesOf(input)(refusal.voter)} refuses to vote: ${refusal.message}.`,
      refusal.reason === 'TooManyIdentities'
        ? `More nodes have this token than the bootstrap setting allows. ${correctNumber(input)}`
        : '',
    )
  }
  // `status` shows this risk before bootstrap: afterwards it is too late to set a number.
  return input.bootstrap.mode === 'auto'
    ? draft('Chartered', 'false', 'Bet', autoCaveat)
    : draft('Chartered', 'false', 'Waiting', 'The nodes have not bootstrapped a cluster yet.')
}

/** 2 × `expect` machines could bootstrap two clusters, so this node does not vote (docs/internals/protocol.md). */
function tooMany(input: StatusInput): ConditionDraft | undefined {
  const { bootstrap, identitiesSeen } = input
  if (bootstrap.mode !== 'expect' || identitiesSeen < 2 * bootstrap.expect) return undefined
  const names = input.view.members.map(({ record }) => namesOf(input)(record.nodeId))
  return draft(
    'Chartered',
    'false',
    'TooManyIdentities',
    `${describeBootstrap(bootstrap)} is set, but ${identitiesSeen} node identities with this token were seen (now: ${listed(names)}). This node refuses to bootstrap, because two clusters could form.`,
    `${correctNumber(input)} Or reset the machines that remember identities from earlier attempts.`,
  )
}

/** What names a node in a command. The nodes of another cluster are not in the plan, and may have the names of ours. */
function wordFor(id: NodeId, { plan, view }: StatusInput): string {
  const names = new Map(view.members.map(({ record }) => [record.nodeId, record.facts.hostname]))
  for (const { nodeId, name } of plan?.plan.body.assignments ?? []) names.set(nodeId, name)
  const name = names.get(id)
  return name !== undefined && [...names.values()].filter((one) => one === name).length === 1
    ? name
    : shortId(id)
}

function noFork(input: StatusInput): ConditionDraft {
  const { fork, plan } = input
  if (fork === undefined)
    return draft('NoFork', 'true', 'OneCluster', 'No other cluster with this token is known.')
  const name = namesOf(input)
  const [here, there] = [input.self, fork.holders[0] ?? ''].map((id) => wordFor(id, input))
  const hint = `Choose the side whose Kubernetes objects you keep. For this one, run \`muster heal --keep ${here} --drop ${there} --operator-key FILE\` here. For the other, swap the names and run it on ${there}.`
  if (fork.epoch !== undefined) {
    const others = listed(fork.holders.map(name))
    const what =
      fork.epoch === 'later'
        ? `The cluster was recovered on ${others} while this side kept running`
        : `${others} kept running while the cluster was recovered on this side`
    return draft(
      'NoFork',
      'false',
      'TwoEpochs',
      `${what}. The two sides have different data, and stay separate.`,
      hint,
    )
  }
  const mine = plan?.plan.header.clusterId.slice(0, 8) ?? 'none'
  return draft(
    'NoFork',
    'false',
    'TwoClusters',
    `Two clusters use this network token: ${mine} (this node's) and ${fork.clusterId.slice(0, 8)}, seen on ${listed(fork.holders.map(name))}.`,
    hint,
  )
}

function votersQuorum(input: StatusInput): ConditionDraft {
  if (input.plan === undefined)
    return draft(
      'VotersQuorum',
      'unknown',
      'NoPlan',
      'There are no voters before the cluster is bootstrapped.',
    )
  const { voters } = input.plan.plan.header
  const alive = aliveAmong(input, voters)
  const need = majorityOf(voters.length)
  const absent = voters.filter((id) => !alive.has(id)).map(namesOf(input))
  return alive.size >= need
    ? draft(
        'VotersQuorum',
        'true',
        absent.length === 0 ? 'AllAlive' : 'Majority',
        `${alive.size} of ${counted(voters.length, 'voter')} reachable${absent.length === 0 ? '' : `; unreachable: ${listed(absent)}`}.`,
      )
    : draft(
        'VotersQuorum',
        'false',
        'NoMajority',
        `Only ${alive.size} of ${voters.length} voters are reachable, ${need} needed; unreachable: ${listed(absent)}. muster cannot add, remove or replace nodes.`,
        lostMajorityHint(input),
      )
}

function clusterActive(input: StatusInput): ConditionDraft {
  const header = input.plan?.plan.header
  if (header === undefined) return draft('ClusterActive', 'unknown', 'NoPlan', 'There is no plan yet.')
  if (header.phase === 'active')
    return draft('ClusterActive', 'true', 'Active', 'The k3s cluster is up and accepts all its nodes.')
  const initialiser = header.grant?.team[0]
  return initialiser === undefined
    ? draft(
        'ClusterActive',
        'false',
        'NotGranted',
        input.planning[0] === undefined
          ? 'The first server has not been chosen yet.'
          : waitSentence(input.planning[0]),
      )
    : draft(
        'ClusterActive',
        'false',
        'Initialising',
        `${namesOf(input)(initialiser)} is ${header.epoch === 0 ? 'creating' : 'restoring'} the k3s cluster.`,
      )
}

function overlayReady(input: StatusInput): ConditionDraft {
  const { overlay, plan, self, connected } = input
  if (overlay === undefined)
    return draft('OverlayReady', 'unknown', 'NotStarted', 'The overlay has not been started.')
  const addressed = plan?.plan.body.assignments.some((one) => one.nodeId === self) === true
  // The members drop the packets of a node that has lost its place.
  if (!addressed && (!overlay.up || plan !== undefined))
    return draft('OverlayReady', 'unknown', 'NoAddress', 'The overlay starts when this node has an address.')
  const silent = overlay.peers.filter(({ id, isSilent }) => isSilent && connected.includes(id))
  const port = input.view.members.find(({ record }) => record.nodeId === self)?.record.overlayPort
  const firewall = `In the firewall, allow UDP port ${port} in both directions, and all incoming traffic on ${overlay.device}.`
  const isRemote = silent.some(({ id }) => (input.links?.get(id)?.path ?? 'lan') !== 'lan')
  if (overlay.up && silent.length > 0)
    return draft(
      'OverlayReady',
      'false',
      'Silent',
      `No overlay traffic arrives from ${listed(silent.map(({ id }) => namesOf(input)(id)))}, although the peer connection is up.`,
      `UDP is being dropped between the nodes. ${firewall}${isRemote ? ` ${natRemedy}` : ''}`,
    )
  const apart = silentWithoutLink(input)
  if (overlay.up && apart.length > 0)
    return draft(
      'OverlayReady',
      'false',
      'NoPath',
      `No overlay traffic arrives from ${listed(apart.map(namesOf(input)))}, although other nodes see ${apart.length === 1 ? 'it' : 'them'} running.`,
      unreachedPeers(input).length > 0 ? firewall : `${firewall} ${natRemedy}`,
    )
  return overlay.up
    ? draft(
        'OverlayReady',
        'true',
        'Up',
        `${overlay.device} has ${overlay.address4}, with ${counted(overlay.peers.length, 'peer')}${overlay.detail === '' ? '' : `; ${overlay.detail}`}.`,
      )
    : draft(
        'OverlayReady',
        'false',
        'Down',
        `The overlay is down: ${overlay.detail === '' ? 'it is being set up' : overlay.detail}.`,
        overlay.detail === ''
          ? ''
          : 'The agent needs /dev/net/tun and permission to create network devices (CAP_NET_ADMIN).',
      )
}

function k3sInstalled({ k3s }: StatusInput): ConditionDraft {
  if (k3s === undefined)
    return draft('K3sInstalled', 'unknown', 'NotObserved', 'k3s has not been checked yet.')
  if (k3s.off === 'K3sOff')
    return draft('K3sInstalled', 'false', 'SwitchedOff', `${offTexts.K3sOff.message}.`)
  return k3s.installed
    ? draft('K3sInstalled', 'true', 'Installed', `k3s ${k3s.version} is installed.`)
    : draft(
        'K3sInstalled',
        'false',
        'Missing',
        'This machine has no working k3s binary.',
        'Install `k3s` from https://github.com/k3s-io/k3s/releases as /usr/local/bin/k3s and make it executable, or boot an image that includes it.',
      )
}

/** Why k3s has halted here. `K3sInstalled` reports a missing or disabled k3s. */
export function k3sHalt({ k3s, k3sCondition }: StatusInput): StatusInput['k3sCondition'] {
  const isWanted = k3s?.installed === true && k3s.off === undefined
  return isWanted && k3sCondition !== undefined && isHalt({ condition: k3sCondition })
    ? k3sCondition
    : undefined
}

const onlyServerHint =
  "This is the only server. Run `muster recover --operator-key FILE` to restore a worker's backup, or `muster restore` with a backup file (docs/guides/recovery.md)."

function k3sReady(input: StatusInput): ConditionDraft {
  const { k3s, k3sFailure, plan, self } = input
  if (k3s === undefined) return draft('K3sReady', 'unknown', 'NotObserved', 'k3s has not been checked yet.')
  if (k3s.off === 'DataUnreachable' || k3s.off === 'DataDiskUnavailable') {
    const { message, hint } = k3s.offText ?? offTexts[k3s.off]
    return draft('K3sReady', 'false', k3s.off, `${message}.`, hint)
  }
  const halt = k3sHalt(input)
  // Comes before `ready`: the k3s that runs here may be ready, but not belong to this cluster.
  if (halt !== undefined) {
    const isAlone = serversOf(plan?.plan.body.assignments ?? []).every(({ nodeId }) => nodeId === self)
    const hint = halt.reason === 'EtcdDataLost' && isAlone ? onlyServerHint : halt.hint
    return relayed('K3sReady', halt.reason, `k3s has halted: ${halt.message}.`, hint)
  }
  if (input.k3sCondition?.reason === 'Hung')
    return draft('K3sReady', 'false', 'Hung', `${input.k3sCondition.message}.`, input.k3sCondition.hint)
  // Before its start, the role is not known here, and k3s halts if it matters.
  const hasStarted = k3s.unit !== 'absent' && k3s.unit !== 'stopped'
  const conflict = hasStarted ? k3s.conflicts?.[k3s.runsAgent ? 'agent' : 'server'] : undefined
  if (k3s.ready) {
    const restart = conflict === undefined ? '' : `, but would fail to restart with ${conflict}`
    return draft('K3sReady', 'true', 'Ready', `k3s ${k3s.version} is ready${restart}.`)
  }
  if (conflict !== undefined) {
    const hint = 'Remove the key from that file, and restart k3s.'
    return draft('K3sReady', 'false', 'ForeignConfiguration', `k3s cannot run with ${conflict}.`, hint)
  }
  const role = plan?.plan.body.assignments.find((one) => one.nodeId === self)?.role
  if (k3sFailure !== '') {
    return draft('K3sReady', 'false', 'StepFailed', `Setting up k3s failed, retrying: ${k3sFailure}`)
  }
  if (k3s.trouble !== undefined) {
    const { reason, message, hint } = k3s.trouble
    return relayed('K3sReady', reason, `${message}.`, hint)
  }
  const journal = `\`journalctl -u ${role === 'worker' ? 'k3s-agent' : 'k3s'}\``
  if (k3s.crashLooping) {
    return draft(
      'K3sReady',
      'false',
      'CrashLooping',
      `k3s is crash-looping: it keeps exiting before it is ready${k3s.detail === '' ? '' : `: ${k3s.detail}`}.`,
      `See ${journal}.`,
    )
  }
  if (k3s.unit === 'failed') {
    return draft(
      'K3sReady',
      'false',
      'Failed',
      `k3s has failed: ${k3s.detail}.`,
      `See ${journal}. k3s is restarted automatically.`,
    )
  }
  if (k3s.tombstone) {
    return draft(
      'K3sReady',
      'false',
      'MemberRemoved',
      `${shortId(self)} was removed from etcd. It rejoins automatically with its role in the latest plan.`,
    )
  }
  return role === undefined
    ? draft('K3sReady', 'unknown', 'NoRole', 'k3s does not start before this node has a role.')
    : draft(
        'K3sReady',
        'false',
        k3s.unit === 'running' || k3s.unit === 'starting' ? 'Starting' : 'NotStarted',
        `k3s is ${k3s.unit} as ${role}${k3s.unit === 'running' ? ', but is not ready' : ''}${k3s.detail === '' ? '' : `: ${k3s.detail}`}.`,
        `See ${journal}.`,
      )
}
