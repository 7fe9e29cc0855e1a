import type { Chain } from '../consensus/chain.ts'
import { incarnationAtBoot } from '../membership/own-record.ts'
import type { Codec } from '../model/codec.ts'
import { boolean, decodeTree, ownState } from '../model/codec.ts'
import type { Crypto } from '../model/crypto.ts'
import { historyOf } from '../model/epoch.ts'
import type { Hash } from '../model/ids.ts'
import { announce, announced, levelMax } from '../model/level.ts'
import type { MemberRecord, NodeFacts } from '../model/member.ts'
import { withMachine } from '../model/shown-machine.ts'
import type { ClusterSpec } from '../model/spec.ts'
import type { K3sObservation, K3sUnseen } from '../k3s/types.ts'
import { specDigest } from '../planner/spec-change.ts'
import { firstTicket } from './admission-control.ts'
import type { NodeInit } from './node-view.ts'
import { startsAsWitness } from './own-role.ts'

/** The value under the state key `leaving`: a node that is leaving stays so after a restart. */
const leavingCodec: Codec<{ readonly leaving: boolean }> = ownState({ leaving: boolean })

const keyDigests = new WeakMap<
  ClusterSpec,
  { readonly by: Crypto['digest']; readonly digests: Readonly<Record<string, string>> }
>()

/** Digest of each key of a spec, so that nodes can say which keys differ without sending the whole spec. */
function specKeyDigests(spec: ClusterSpec, crypto: Crypto): Readonly<Record<string, string>> {
  const before = keyDigests.get(spec)
  if (before?.by === crypto.digest) return before.digests
  const digests = digestKeys(spec, crypto)
  keyDigests.set(spec, { by: crypto.digest, digests })
  return digests
}

function digestKeys(spec: ClusterSpec, crypto: Crypto): Readonly<Record<string, string>> {
  const digest = (value: unknown): string => crypto.digest('muster/spec-key/1', { value }).slice(0, 16)
  const digests: Record<string, string> = {
    controlPlane: digest(spec.controlPlane),
    'addresses.ipv4': digest(spec.addresses.ipv4),
  }
  if (spec.lan !== undefined) digests['lan'] = digest(spec.lan)
  for (const [key, value] of Object.entries(spec.k3s)) digests[`k3s.${key}`] = digest(value)
  for (const [key, value] of Object.entries(spec.timers)) digests[`timers.${key}`] = digest(value)
  return digests
}

/** Digest of what all bootstrapping nodes must share: the spec, the operator key, and the admission mode. */
export function settingsDigest({ spec, operatorKey, admission = 'open', crypto }: NodeInit): Hash {
  const settings = { spec: specDigest(spec, crypto), operatorKey }
  // Open admission is left out, so that the digest matches that of releases without this setting.
  return crypto.digest('muster/settings/1', admission === 'open' ? settings : { ...settings, admission })
}

/** The record with which a node starts, before it knows its own endpoints or any peer. */
export function firstRecord(init: NodeInit, chain: Chain): MemberRecord {
  const { self, networkId, boot, birth, facts, bootstrap, spec, crypto, overlay, operatorKey, stored } = init
  const { admission = 'open', system } = init
  const header = chain.newest?.plan.header
  const isWitness = startsAsWitness(init, chain.newest?.plan)
  return {
    nodeId: self,
    networkId,
    incarnation: incarnationAtBoot(boot.counter),
    sequence: 0,
    bootNonce: boot.nonce,
    birth,
    // The roles are decoded strictly, and a witness must not become a full server.
    facts: isWitness ? { ...facts, roles: ['worker'] } : facts,
    phase: header === undefined ? 'waiting' : 'chartered',
    note: '',
    left:
      stored.values.leaving === undefined ? false : decodeTree(leavingCodec, stored.values.leaving).leaving,
    endpoints: [],
    overlayPort: overlay.port,
    overlayKey: overlay.publicKey,
    bootstrap,
    specHash: settingsDigest(init),
    specKeys: {
      ...specKeyDigests(spec, crypto),
      operatorKey: crypto.digest('muster/spec-key/1', { value: operatorKey }).slice(0, 16),
      ...(admission === 'open' ? {} : { admission }),
      ...firstTicket(stored.values.pass, init.pass),
      ...(system === undefined ? {} : { image: system }),
      ...(isWitness ? { role: 'witness' } : {}),
      ...(init.ignoredNetworkId === undefined ? {} : { network: init.ignoredNetworkId }),
      ...(init.mayStretch === true ? { stretch: 'true' } : {}),
      ...withMachine({}, { disk: init.disk ?? 'fast' }),
    },
    plan: {
      clusterId: header === undefined ? '' : historyOf(header),
      generation: header?.generation ?? -1,
      hash: chain.hash,
    },
    etcd: [],
  }
}

/** The facts of this node after an observation. A slow machine learns the version of its k3s only after its start. */
export function factsAfter(observation: K3sObservation | K3sUnseen, { facts }: MemberRecord): NodeFacts {
  const isNews = !('unseen' in observation) && observation.off === undefined && observation.version !== ''
  return isNews && facts.k3sVersion === '' ? { ...facts, k3sVersion: observation.version } : facts
}

/** The facts of a node that will not go back to an older version of muster: it announces the highest level. */
export function provenFacts({ facts }: MemberRecord): NodeFacts {
  return { ...facts, version: announce(announced(facts.version).version, levelMax) }
}
