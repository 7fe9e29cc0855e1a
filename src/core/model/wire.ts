import type { Access, JoinTicket, Voucher } from './access.ts'
import type { Codec } from './codec.ts'
import {
  boolean,
  byKey,
  bytes,
  decodeStrict,
  dictionary,
  encodeCanonical,
  integer,
  list,
  nullable,
  oneOf,
  pattern,
  struct,
  structWith,
  tagged,
  text,
  textOr,
} from './codec.ts'
import type { Cause } from './cause.ts'
import { nodeIdPattern } from './ids.ts'
import { levelMax } from './level.ts'
import * as limits from './limits.ts'
import type { EtcdMember, LivenessClaim, MemberRecord, NodeFacts, SignedRecord } from './member.ts'
import type { AcceptedValue, Message } from './message.ts'
import type {
  Ballot,
  CertifiedHeader,
  CertifiedPlan,
  CharterTerms,
  ClusterPlan,
  OpenChange,
  PlanBody,
  PlanHeader,
  Provenance,
  Retired,
  Vote,
} from './plan.ts'
import type { RolloutStrategy, Release, Rollout } from './rollout.ts'
import type { BootstrapSetting, ClusterSpec, SpecTimers } from './spec.ts'
import { shortestTimers } from './spec.ts'
import type { AccessStatement, BanStatement, EtcdSource, SignedStatement, Statement } from './statement.ts'
import type { MaintenanceWindow } from './window.ts'

// Codecs for everything that is sent to other nodes or read back from a disk. Larger ones use smaller ones.

const id = pattern(nodeIdPattern, 'a peer id')
const hash = pattern(/^[0-9a-f]{64}$/, 'a hash')
const hashOrNone = pattern(/^([0-9a-f]{64})?$/, 'a hash or nothing')
const hex = pattern(/^[0-9a-f]{0,128}$/, 'hexadecimal text')
const short = text(256)
const line = text(limits.textBytesMax)
const count = integer()
const signature = bytes(64)
const argumentLists = dictionary(list(line, 64), 128)

export const bootstrapCodec: Codec<BootstrapSetting> = tagged<'mode', BootstrapSetting>('mode', {
  expect: struct({ mode: oneOf('expect'), expect: integer(1, limits.membersMax) }),
  tolerate: struct({
    mode: oneOf('tolerate'),
    expect: integer(1, limits.membersMax),
    tolerate: integer(0, limits.membersMax),
    slack: integer(0, limits.membersMax),
  }),
  voters: struct({ mode: oneOf('voters'), voters: list(id, limits.charterListMax) }),
  auto: struct({ mode: oneOf('auto') }),
})

const timer = (name: keyof SpecTimers): Codec<number> => integer(shortestTimers[name], 86_400_000)

// A node writes these into the files of networkd.
const address4 = pattern(/^[\d.]{7,15}$/, 'an IPv4 address')
const lanSpec = struct({
  addresses: pattern(/^[\d.]{7,15}-[\d.]{7,15}$/, 'a range such as 192.0.2.11-192.0.2.19'),
  prefix: integer(8, 30),
  gateway: pattern(/^[\d.]{0,15}$/, 'an IPv4 address'),
  dns: list(pattern(/^[\da-fA-F.:]{2,45}$/, 'an IP address'), 3),
})

export const specCodec: Codec<ClusterSpec> = structWith(
  {
    controlPlane: integer(1, 7),
    addresses: struct({ ipv4: short }),
    k3s: struct({
      version: short,
      clusterCidr: short,
      serviceCidr: short,
      clusterDns: short,
      clusterDomain: short,
      flannelBackend: short,
      disable: list(short, 32),
      tlsSan: list(short, 64),
      serverArgs: argumentLists,
      agentArgs: argumentLists,
    }),
    timers: struct({
      probeIntervalMs: timer('probeIntervalMs'),
      probeTimeoutMs: timer('probeTimeoutMs'),
      gossipIntervalMs: timer('gossipIntervalMs'),
      antiEntropyIntervalMs: timer('antiEntropyIntervalMs'),
      leaderTimeoutMs: timer('leaderTimeoutMs'),
      acceptTimeoutMs: timer('acceptTimeoutMs'),
      initTimeoutMs: timer('initTimeoutMs'),
      deadAfterMs: timer('deadAfterMs'),
      promoteAfterMs: timer('promoteAfterMs'),
      settleMs: timer('settleMs'),
      bootGraceMs: timer('bootGraceMs'),
    }),
  },
  { lan: lanSpec },
)

const etcdMember: Codec<EtcdMember> = struct({ id: hex, name: short, address: short, learner: boolean })
const etcdMembers = list(etcdMember, limits.etcdMembersMax)
const base = { networkId: hash, epoch: count, clusterId: hex }

const hexKey = pattern(/^[0-9a-f]{64}$/, 'a public key in hex')
const accessSettings = {
  admission: oneOf('open', 'approve', 'voucher'),
  operators: list(hexKey, limits.operatorsMax),
  secret: hashOrNone,
}

const unblocked = list(id, limits.membersMax)
const bases = list(hash, limits.basesMax)

/** A release as orders and plans name it. */
export const releaseCodec: Codec<Release> = struct({
  id: hash,
  version: short,
  pieces: hash,
  bytes: count,
  k3sVersion: short,
})
const minute = integer(0, 1_439)
const hours = { from: minute, until: minute }
const weekly = struct({
  periods: list(struct({ ...hours, days: list(integer(0, 6), 7) }), limits.windowPeriodsMax),
  zone: pattern(/^[\w/+:-]{1,64}$/, 'a time zone'),
  offsets: list(struct({ since: count, minutes: integer(-1_439, 1_439) }), limits.zoneOffsetsMax),
})
export const windowCodec: Codec<MaintenanceWindow> = structWith(hours, { weekly })
const pace: Codec<RolloutStrategy> = struct({
  workers: integer(1, limits.membersMax),
  isShare: boolean,
  window: nullable(windowCodec),
  check: line,
})
const channel = structWith(
  {
    reference: short,
    key: hexKey,
    intervalSeconds: integer(limits.pollSecondsMin, limits.pollSecondsMax),
    after: short,
  },
  { isDelegated: boolean },
)
const restart = struct({ at: short, imageId: hashOrNone, nodes: list(id, limits.membersMax) })
const laterRolloutSettings = { channel, restart, ignoresHoldsIn: count }
const rolloutSettings = {
  image: nullable(releaseCodec),
  config: nullable(releaseCodec),
  pace,
  isPaused: boolean,
  without: list(id, limits.membersMax),
}

const headerRequest = { ...base, generation: count, parentHash: hash, serial: count }
const etcdSource: Codec<EtcdSource> = tagged<'kind', EtcdSource>('kind', {
  running: struct({ kind: oneOf('running') }),
  database: struct({ kind: oneOf('database') }),
  backup: struct({ kind: oneOf('backup'), id: hash, key: pattern(/^[0-9a-f]{1,512}$/, 'a key in hex') }),
})

const revokes = struct({
  keys: list(hexKey, limits.provenRequestsMax),
  secrets: list(hash, limits.revokedSecretsMax),
})
const attachable = {
  access: structWith(
    { kind: oneOf('access'), ...base, serial: count, ...accessSettings },
    { bases, unblocked, revokes },
  ),
  ban: structWith(
    { kind: oneOf('ban'), ...base, subjects: list(id, limits.bannedAtOnceMax) },
    { addresses: dictionary(list(text(64), limits.endpointsMax), limits.bannedAtOnceMax), after: count },
  ),
}
const attached = list(
  struct({
    statement: tagged<'kind', AccessStatement | BanStatement>('kind', attachable),
    signer: short,
    signature,
  }),
  limits.attachedMax,
)

const statement: Codec<Statement> = tagged<'kind', Statement>('kind', {
  epoch: structWith(
    {
      kind: oneOf('epoch'),
      ...headerRequest,
      first: id,
      lost: list(id, limits.assignmentsMax),
      source: etcdSource,
      newKeys: boolean,
    },
    { attached },
  ),
  heal: structWith({ kind: oneOf('heal'), ...headerRequest, drop: hex }, { attached }),
  initialised: struct({ kind: oneOf('initialised'), ...base, grant: count, caHash: hash }),
  ready: struct({ kind: oneOf('ready'), ...base, grant: count, caHash: hash, members: etcdMembers }),
  stalled: struct({ kind: oneOf('stalled'), ...base, grant: count }),
  dead: struct({ kind: oneOf('dead'), ...base, subject: id, incarnation: count }),
  members: struct({ kind: oneOf('members'), ...base, generation: count, members: etcdMembers }),
  lost: structWith({ kind: oneOf('lost'), ...base, generation: count, memberId: hex }, { hangs: boolean }),
  'cannot-join': struct({ kind: oneOf('cannot-join'), ...base, generation: count }),
  spec: structWith({ kind: oneOf('spec'), ...base, serial: count, spec: specCodec }, { bases }),
  moved: struct({ kind: oneOf('moved'), ...base, boot: hex }),
  silent: struct({ kind: oneOf('silent'), ...base, subject: id, boot: hex }),
  keep: struct({ kind: oneOf('keep'), ...base, subject: id, boot: hex }),
  remove: struct({ kind: oneOf('remove'), ...base, subject: id, incarnation: count }),
  ...attachable,
  admit: struct({ kind: oneOf('admit'), networkId: hash, subject: id, serial: count }),
  rollout: structWith(
    { kind: oneOf('rollout'), ...base, serial: count, generation: count, ...rolloutSettings },
    { bases, ...laterRolloutSettings },
  ),
  release: struct({ kind: oneOf('release'), ...base, since: count, image: releaseCodec, signature }),
  'turn-over': struct({ kind: oneOf('turn-over'), ...base, turn: count, fault: line }),
  without: struct({
    kind: oneOf('without'),
    networkId: hash,
    serial: count,
    without: list(id, limits.charterListMax),
  }),
})

export const signedStatementCodec: Codec<SignedStatement> = struct({ statement, signer: short, signature })

const facts: Codec<NodeFacts> = struct({
  hostname: short,
  machineId: short,
  arch: short,
  cpus: count,
  memoryMiB: count,
  zone: short,
  roles: list(oneOf('control-plane', 'worker'), 2),
  durable: boolean,
  version: short,
  k3sVersion: short,
  localNetworks: list(short, limits.localNetworksMax),
})

const record: Codec<MemberRecord> = struct({
  nodeId: id,
  networkId: hash,
  incarnation: count,
  sequence: count,
  bootNonce: hex,
  birth: hash,
  facts,
  phase: oneOf(
    'waiting',
    'chartered',
    'overlay',
    'k3s-starting',
    'k3s-joining',
    'k3s-ready',
    'k3s-outdated',
    'stopped',
  ),
  note: line,
  left: boolean,
  endpoints: list(short, limits.endpointsMax),
  overlayPort: integer(0, 65_535),
  overlayKey: hex,
  bootstrap: bootstrapCodec,
  specHash: hash,
  specKeys: dictionary(short, 64),
  plan: struct({ clusterId: hex, generation: integer(-1), hash: hashOrNone }),
  etcd: etcdMembers,
})

const signedRecordCodec: Codec<SignedRecord> = struct({ record, signature })

const claim: Codec<LivenessClaim> = struct({
  subject: id,
  incarnation: count,
  liveness: oneOf('alive', 'suspect', 'dead', 'left'),
  by: id,
})
const claims = list(claim, limits.claimsPerMessageMax)

export const ballotCodec: Codec<Ballot> = struct({ number: count, proposer: id })

const termsCodec: Codec<CharterTerms> = struct({
  setting: bootstrapCodec,
  quorum: integer(1, limits.membersMax),
  list: list(id, limits.charterListMax),
  without: list(id, limits.charterListMax),
})

const voteCodec: Codec<Vote> = struct({ voter: id, signature })

const openChange: Codec<OpenChange> = tagged<'kind', OpenChange>('kind', {
  add: byKey<OpenChange>(
    'etcdMemberId',
    struct({ kind: oneOf('add'), node: id, etcdMemberId: hex }),
    struct({ kind: oneOf('add'), node: id }),
  ) as Codec<Extract<OpenChange, { readonly kind: 'add' }>>,
  return: struct({ kind: oneOf('return'), node: id, etcdMemberId: hex }),
  remove: struct({ kind: oneOf('remove'), node: id, etcdMemberId: hex }),
})

const headerKeys = {
  networkId: hash,
  epoch: count,
  generation: count,
  parentHash: hashOrNone,
  clusterId: hex,
  phase: oneOf('chartered', 'granted', 'active'),
  voters: list(id, limits.votersMax),
  grant: nullable(struct({ number: count, team: list(id, limits.votersMax) })),
  openChange: nullable(openChange),
  bodyHash: hash,
}

const headerCodec: Codec<PlanHeader> = byKey<PlanHeader>(
  'level',
  structWith(
    { ...headerKeys, level: integer(2, levelMax) },
    { baseline: hash, origin: hex, request: signedStatementCodec },
  ),
  struct(headerKeys),
)

const end = oneOf('died', 'lost-its-data', 'banned', 'hung')
const plain = <const C extends string>(code: C): Codec<{ readonly code: C }> => struct({ code: oneOf(code) })

const cause: Codec<Cause> = tagged<'code', Cause>('code', {
  joined: plain('joined'),
  returned: plain('returned'),
  left: plain('left'),
  'removed-by-order': plain('removed-by-order'),
  'not-in-team': plain('not-in-team'),
  'could-not-join': plain('could-not-join'),
  initialiser: plain('initialiser'),
  team: plain('team'),
  'dead-and-out-of-etcd': plain('dead-and-out-of-etcd'),
  banned: plain('banned'),
  'one-more-server': struct({ code: oneOf('one-more-server'), have: count, need: count }),
  'too-many-servers': struct({ code: oneOf('too-many-servers'), need: count }),
  'server-ended': struct({ code: oneOf('server-ended'), end }),
  'ended-while-joining': struct({ code: oneOf('ended-while-joining'), end }),
  'waits-for-replacement': struct({ code: oneOf('waits-for-replacement'), end }),
  'serves-again': struct({ code: oneOf('serves-again'), for: list(id, limits.etcdMembersMax), end }),
})
const reason = textOr(limits.textBytesMax, cause)

const voucher: Codec<Voucher> = struct({
  key: hexKey,
  machines: integer(1, limits.membersMax),
  until: count,
  serial: count,
  signature,
})
const access: Codec<Access> = structWith(
  {
    ...accessSettings,
    serial: count,
    banned: list(id, limits.membersMax),
    vouchers: list(struct({ voucher, used: count }), limits.vouchersMax),
    newestPass: count,
  },
  { unblocked },
)
const pass: Codec<JoinTicket> = struct({ nodeId: id, serial: count, signer: hexKey, signature })

const followed = struct({ signature, request: struct({ serial: count, image: nullable(releaseCodec) }) })
const rollout: Codec<Rollout> = structWith(
  {
    ...rolloutSettings,
    serial: count,
    since: count,
    turns: list(struct({ nodeId: id, number: count }), limits.assignmentsMax),
    failures: list(struct({ nodeId: id, fault: line, since: count }), limits.assignmentsMax),
  },
  { ...laterRolloutSettings, followed },
)

const retiredKeys = { nodeId: id, name: short, address4: short, reason }
const retired = byKey<Retired>(
  'after',
  structWith({ ...retiredKeys, after: count }, { lan: address4 }),
  struct(retiredKeys),
)

const bodyKeys = {
  spec: specCodec,
  operatorKey: short,
  operatorSerial: count,
  prefix6: short,
  caHash: hashOrNone,
  assignments: list(
    structWith(
      {
        nodeId: id,
        role: oneOf('control-plane', 'worker'),
        name: short,
        address4: short,
        address6: short,
        reason,
      },
      { lan: address4, replaces: id },
    ),
    limits.assignmentsMax,
  ),
  retired: list(retired, limits.retiredMax),
  evidence: list(signedStatementCodec, limits.evidenceMax),
}

const provenance: Codec<Provenance> = struct({
  baseline: struct({
    spec: hash,
    access: hash,
    rollout: hash,
    operators: accessSettings.operators,
    banned: list(id, limits.membersMax),
  }),
  // Requests that were accepted below the limit may still be pending when it is reached.
  requests: list(signedStatementCodec, 2 * limits.provenRequestsMax),
})

const body: Codec<PlanBody> = byKey<PlanBody>(
  'access',
  structWith(
    { ...bodyKeys, access, passes: list(pass, limits.assignmentsMax), rollout: nullable(rollout) },
    { provenance },
  ),
  struct(bodyKeys),
)

const planCodec: Codec<ClusterPlan> = struct({ header: headerCodec, body })

const certificate = struct({
  ballot: ballotCodec,
  terms: nullable(termsCodec),
  // With `expect: N`, all N founders vote.
  votes: list(voteCodec, limits.membersMax),
})

export const certifiedHeaderCodec: Codec<CertifiedHeader> = struct({ header: headerCodec, certificate })
export const certifiedPlanCodec: Codec<CertifiedPlan> = struct({ plan: planCodec, certificate })

export const acceptedCodec: Codec<AcceptedValue> = struct({
  ballot: ballotCodec,
  plan: planCodec,
  terms: nullable(termsCodec),
  vote: voteCodec,
})

const nonce = count
const stamp = struct({ bootCounter: count, voteSequence: count })
const at = { generation: count, parentHash: hashOrNone, ballot: ballotCodec }

/** Every message of the protocol. */
const messageCodec: Codec<Message> = tagged<'kind', Message>('kind', {
  hello: struct({ kind: oneOf('hello'), record: signedRecordCodec }),
  ping: struct({ kind: oneOf('ping'), nonce, claims }),
  ack: struct({ kind: oneOf('ack'), nonce, claims }),
  'ping-request': struct({ kind: oneOf('ping-request'), nonce, subject: id }),
  nack: struct({ kind: oneOf('nack'), nonce }),
  gossip: struct({
    kind: oneOf('gossip'),
    records: list(signedRecordCodec, limits.recordsPerMessageMax),
    claims,
  }),
  digest: struct({
    kind: oneOf('digest'),
    whole: hash,
    versions: list(struct({ id, incarnation: count, sequence: count }), limits.membersMax),
    ask: boolean,
  }),
  'records-request': struct({ kind: oneOf('records-request'), ids: list(id, limits.membersMax) }),
  prepare: struct({ kind: oneOf('prepare'), ...at, terms: nullable(termsCodec) }),
  promise: struct({ kind: oneOf('promise'), ...at, accepted: nullable(acceptedCodec), stamp }),
  propose: struct({
    kind: oneOf('propose'),
    ballot: ballotCodec,
    plan: planCodec,
    terms: nullable(termsCodec),
  }),
  accept: struct({ kind: oneOf('accept'), ...at, planHash: hash, vote: voteCodec, stamp }),
  refuse: struct({
    kind: oneOf('refuse'),
    generation: count,
    ballot: ballotCodec,
    reason: short,
    message: line,
    promised: nullable(ballotCodec),
    view: list(id, limits.charterListMax),
  }),
  'plan-announce': struct({ kind: oneOf('plan-announce'), clusterId: hex, generation: count, hash }),
  'plan-request': struct({ kind: oneOf('plan-request'), fromGeneration: count }),
  'plan-chain': struct({
    kind: oneOf('plan-chain'),
    headers: list(certifiedHeaderCodec, limits.headersPerMessageMax),
    newest: nullable(certifiedPlanCodec),
  }),
  statement: struct({ kind: oneOf('statement'), signed: signedStatementCodec }),
  secret: struct({ kind: oneOf('secret'), secret: pattern(/^[0-9a-f]{64}$/, '32 bytes in hex') }),
  'secrets-request': struct({ kind: oneOf('secrets-request'), grant: count }),
  secrets: struct({
    kind: oneOf('secrets'),
    grant: count,
    caHash: hash,
    serverPassword: short,
    agentPassword: short,
  }),
  'team-check': struct({ kind: oneOf('team-check'), grant: count, boot: hex }),
  'team-check-reply': struct({ kind: oneOf('team-check-reply'), grant: count, boot: hex, joined: boolean }),
  'vote-check': struct({ kind: oneOf('vote-check'), stamp }),
  'vote-check-reply': struct({ kind: oneOf('vote-check-reply'), asked: stamp, known: stamp }),
})

/** Canonical bytes of a message, without framing. */
export function encodeMessage(message: Message): Uint8Array {
  return encodeCanonical(message)
}

/** Strict decode of one message. Throws `CodecError`. */
export function decodeMessage(encoded: Uint8Array): Message {
  return decodeStrict(messageCodec, encoded)
}
