import { tokenPrimitives } from '../../components/keys.ts'
import { accessOf, accessSettingsOf, presentedTicket } from '../../core/model/access.ts'
import { levelOf } from '../../core/model/level.ts'
import { assignmentOf } from '../../core/model/plan.ts'
import type { NodeView } from '../../core/node.ts'
import { rotated } from '../../core/token/key-schedule.ts'
import { formatToken } from '../../core/token/text.ts'
import type { NetworkToken } from '../../core/token/token.ts'
import { trustOf } from '../../core/model/trust.ts'
import { pendingRequest } from './pending.ts'
import type { AccessResource, TokenResource } from '../../api/resources.ts'
import { apiVersion } from '../../api/resources.ts'
import { fromHex } from '../../core/model/bytes.ts'

/** Who may join the cluster, and which nodes are pending. */
export function presentAccess(view: NodeView, { operatorKey }: NetworkToken): AccessResource {
  const { door, chain, now, own, self, networkId } = view
  const plan = chain.newest?.plan
  const access = plan && accessOf(plan.body)
  const operators = operatorKey === 'none' ? [] : [operatorKey]
  const inForce = accessSettingsOf(access ?? { admission: door.admission, operators, secret: '' })
  const pending = pendingRequest(view, 'access', access?.serial ?? 0)
  const blocked = Object.entries(door.blocked ?? {})
  const nameOf = (id: string): string =>
    plan?.body.retired.find(({ nodeId }) => nodeId === id)?.name ??
    (plan && assignmentOf(plan.body, id)?.name) ??
    ''
  return {
    apiVersion,
    kind: 'Access',
    now,
    networkId,
    epoch: plan?.header.epoch ?? 0,
    clusterId: plan?.header.clusterId ?? '',
    level: levelOf(plan?.header),
    ...accessSettingsOf(pending?.statement ?? inForce),
    serial: pending?.statement.serial ?? access?.serial ?? 0,
    applied: access?.serial ?? 0,
    revoked: trustOf(plan?.body ?? { operatorKey }).revoked,
    tokenKey: tokenKeyOf(view, operatorKey),
    ...(pending && { inForce, pending: pending.signed }),
    self: {
      nodeId: self,
      hostname: own.facts.hostname,
      fingerprint: door.fingerprint,
      isLetIn: door.isLetIn && !door.isTurnedAway && door.fault === undefined,
    },
    guests: door.guests.map(({ nodeId, fingerprint, hostname, since, fault }) => ({
      nodeId,
      fingerprint,
      hostname,
      since,
      fault,
    })),
    banned: door.banned.map((nodeId) => ({
      nodeId,
      name: nameOf(nodeId),
      ...(access?.banned.includes(nodeId) !== true && { isPending: true }),
      addresses: blocked.flatMap(([address, owners]) => (owners.includes(nodeId) ? [address] : [])),
    })),
    vouchers: (access?.vouchers ?? []).map(({ voucher, used }) => ({
      key: voucher.key,
      machines: voucher.machines,
      used,
      until: new Date(voucher.until * 1_000).toISOString(),
    })),
  }
}

/** The token for new nodes: it has the current secret and a valid operator key. */
export function presentToken(view: NodeView, token: NetworkToken): TokenResource {
  const [secret] = view.secrets
  const isSame = secret === undefined || Buffer.from(token.secret).toString('hex') === secret
  const operatorKey = tokenKeyOf(view, token.operatorKey)
  const current = { ...(isSame ? token : rotated(token, fromHex(secret), tokenPrimitives)), operatorKey }
  return { apiVersion, kind: 'NetworkToken', token: formatToken(current, tokenPrimitives) }
}

/** The operator key for new nodes: the one that admitted most voters, whose word they need, or else that of this node's token. */
function tokenKeyOf({ chain, own, membership }: NodeView, ofToken: string): string {
  const { operators = [] } = chain.newest ? accessOf(chain.newest.plan.body) : {}
  const voters = chain.newest?.plan.header.voters ?? []
  const records = [
    own,
    ...membership.members.flatMap(({ record }) => (record.nodeId === own.nodeId ? [] : record)),
  ]
  const signers = records.flatMap(
    (each) => (voters.includes(each.nodeId) && presentedTicket(each)?.pass.signer) || [],
  )
  const ofVoters = operators.find((key) => 2 * signers.filter((each) => each === key).length > voters.length)
  const candidates = [ofVoters, ofToken, presentedTicket(own)?.pass.signer, ...operators]
  return candidates.find((key) => key !== undefined && operators.includes(key)) ?? ofToken
}
