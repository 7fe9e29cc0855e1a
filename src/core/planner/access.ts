import type { Access, JoinTicket, TicketRule, PresentedTicket, Voucher } from '../model/access.ts'
import { accessOf, accessSettingsOf, isGenuineTicket, presentedTicket } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import { compareIds, sortedIds } from '../model/ids.ts'
import { vouchersMax } from '../model/limits.ts'
import type { MemberRecord } from '../model/member.ts'
import type { ClusterPlan, Retired } from '../model/plan.ts'
import type { SignedStatement } from '../model/statement.ts'
import type { SignedOf } from './evidence.ts'
import { statementsOf } from './evidence.ts'
import type { TicketFault } from './notes.ts'

// How access settings change from one plan to the next. The planner and the judge use the same functions.

/** What a plan changes in the access of its parent. */
export interface AccessChange {
  readonly request?: SignedOf<'access'> | undefined
  readonly bans?: readonly SignedOf<'ban'>[]
  readonly passes?: readonly JoinTicket[]
  /** Vouchers behind these tickets that no plan has recorded yet. */
  readonly vouchers?: readonly Voucher[]
}

/** The access after a change; the same object if it changes nothing. */
export function changedAccess(before: Access, change: AccessChange): Access {
  const { request, bans = [], passes = [], vouchers = [] } = change
  if (request === undefined && bans.length + passes.length === 0) return before
  const settings = request?.statement ?? before
  const used = new Map(before.vouchers.map((entry) => [entry.voucher.key, entry]))
  for (const { signer } of passes) {
    const known = used.get(signer)
    const voucher = known?.voucher ?? vouchers.find(({ key }) => key === signer)
    if (voucher !== undefined) used.set(signer, { voucher, used: (known?.used ?? 0) + 1 })
  }
  return {
    serial: settings.serial,
    ...accessSettingsOf(settings),
    banned: sortedIds([...before.banned, ...bans.flatMap(({ statement }) => statement.subjects)]),
    vouchers: [...used.values()].toSorted((a, b) => compareIds(a.voucher.key, b.voucher.key)),
    newestPass: Math.max(before.newestPass, ...passes.map((pass) => pass.serial)),
  }
}

/**
 * The access request that no plan has applied yet. A proposer applies a new secret only if it has that secret: a plan that
 * names a secret which no node has would lock new nodes out.
 */
export function pendingAccess(
  parent: ClusterPlan,
  statements: readonly SignedStatement[],
  secrets: readonly Hash[],
): AccessChange['request'] {
  const { operators, serial, secret } = accessOf(parent.body)
  const isByOperator = ({ signer }: SignedStatement): boolean => operators.includes(signer)
  const [request] = statementsOf(statements, 'access', parent.header)
    .filter((signed) => isByOperator(signed) && signed.statement.serial > serial)
    .filter(({ statement }) => statement.secret === secret || secrets.includes(statement.secret))
    .toSorted((a, b) => b.statement.serial - a.statement.serial)
  return request
}

/** Machines that may join, and those that may not. */
export interface Admitted {
  readonly nodes: readonly NodeId[]
  readonly passes: readonly JoinTicket[]
  readonly vouchers: readonly Voucher[]
  readonly refused: readonly { readonly node: NodeId; readonly fault: TicketFault }[]
}

/** What the admission of newcomers depends on. */
export interface AdmissionInput {
  readonly access: Access
  readonly networkId: Hash
  readonly retired: readonly Retired[]
  readonly crypto: Crypto
  /** Seconds since 1970, by the clock of whoever proposes. */
  readonly clock: number
  readonly recordOf: (id: NodeId) => Pick<MemberRecord, 'nodeId' | 'specKeys'> | undefined
}

/** Selects the nodes that the plan may add, keeping their order. A voucher admits only as many as it was signed for. */
export function admitNewcomers(input: AdmissionInput, wanted: readonly NodeId[]): Admitted {
  const { access, retired } = input
  const clock = provenClock(access, input.clock)
  if (access.admission === 'open') return { nodes: wanted, passes: [], vouchers: [], refused: [] }
  const used = new Map(access.vouchers.map(({ voucher, used: count }) => [voucher.key, count]))
  const fresh = new Map<string, Voucher>()
  const passes: JoinTicket[] = []
  const refused: { readonly node: NodeId; readonly fault: TicketFault }[] = []
  for (const node of wanted) {
    const shown = genuineTicketOf(
      input.recordOf(node),
      { ...access, networkId: input.networkId },
      input.crypto,
    )
    const previous = retired.find(({ nodeId }) => nodeId === node)
    const fault = faultOf(shown, previous, used, clock)
    if (shown === undefined || fault !== undefined) {
      refused.push({ node, fault: fault ?? 'no-pass' })
      continue
    }
    const { pass, voucher } = shown
    if (voucher?.key === pass.signer) {
      if (!used.has(voucher.key)) fresh.set(voucher.key, voucher)
      used.set(voucher.key, (used.get(voucher.key) ?? 0) + 1)
    }
    passes.push(pass)
  }
  return {
    nodes: passes.map(({ nodeId }) => nodeId),
    passes: passes.toSorted((a, b) => compareIds(a.nodeId, b.nodeId)),
    vouchers: [...fresh.values()],
    refused,
  }
}

/**
 * The time against which vouchers are checked, in seconds since 1970. A clock may be slow, but the real time cannot be
 * earlier than the signature of the plan's newest join ticket.
 */
export function provenClock({ newestPass }: Pick<Access, 'newestPass'>, clock: number): number {
  return Math.max(clock, Math.floor(newestPass / 1_000))
}

function faultOf(
  shown: PresentedTicket | undefined,
  previous: Retired | undefined,
  used: ReadonlyMap<string, number>,
  clock: number,
): TicketFault | undefined {
  if (shown === undefined) return 'no-pass'
  const { pass, voucher } = shown
  if (!isNewEnough(pass, previous)) return 'used-before'
  if (voucher?.key !== pass.signer) return undefined
  if (clock > voucher.until) return 'voucher-over'
  const isFull = (used.get(voucher.key) ?? 0) >= voucher.machines
  return isFull || (!used.has(voucher.key) && used.size >= vouchersMax) ? 'voucher-full' : undefined
}

/**
 * The serial of the newest join ticket that a node may hold when it is retired, as far as this planner knows. The
 * operator may have admitted it again while it was in the cluster.
 */
export function newestTicketOf(
  id: NodeId,
  { access, networkId, crypto, recordOf }: Omit<AdmissionInput, 'retired' | 'clock'>,
  statements: readonly SignedStatement[],
): number {
  const shown = genuineTicketOf(recordOf(id), { ...access, networkId }, crypto)
  const given = statements.flatMap(({ statement }) =>
    statement.kind === 'admit' && statement.subject === id ? [statement.serial] : [],
  )
  return Math.max(access.newestPass, shown?.pass.serial ?? 0, ...given)
}

/** Whether a ticket was signed after its node was retired. An older one is no longer valid. */
export function isNewEnough(pass: JoinTicket, previous: Pick<Retired, 'after'> | undefined): boolean {
  return pass.serial > (previous?.after ?? -1)
}

/** Cached per record, so that a ticket is verified once and not with every message. */
const checked = new WeakMap<
  object,
  { readonly rule: string; readonly verify: Crypto['verifyOperator']; readonly isGenuine: boolean }
>()

/** The join ticket in a record, if its signature is valid. */
export function genuineTicketOf(
  record: Pick<MemberRecord, 'nodeId' | 'specKeys'> | undefined,
  rule: TicketRule,
  crypto: Crypto,
): PresentedTicket | undefined {
  const shown = record && presentedTicket(record)
  if (record === undefined || shown === undefined) return undefined
  const key = `${rule.networkId} ${rule.admission} ${rule.operators.join()}`
  const before = checked.get(record.specKeys)
  if (before?.rule === key && before.verify === crypto.verifyOperator)
    return before.isGenuine ? shown : undefined
  const isGenuine = isGenuineTicket(shown, rule, crypto)
  checked.set(record.specKeys, { rule: key, verify: crypto.verifyOperator, isGenuine })
  return isGenuine ? shown : undefined
}
