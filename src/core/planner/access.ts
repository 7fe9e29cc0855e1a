import type { Access, JoinTicket, PassRule, PresentedTicket, Voucher } from '../model/access.ts'
import { accessOf, accessSettingsOf, isGenuineTicket, presentedTicket } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import { compareIds, sortedIds } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import { vouchersMax } from '../model/limits.ts'
import type { MemberRecord } from '../model/member.ts'
import type { ClusterPlan, Retired } from '../model/plan.ts'
import type { SignedStatement } from '../model/statement.ts'
import type { SignedOf } from './evidence.ts'
import { statementsOf } from './evidence.ts'
import type { PassFault } from './notes.ts'

// Who may come in, from one plan to the next. The planner and the judge use the same functions.

/** What a plan changes in the access of its parent. */
export interface AccessChange {
  readonly order?: SignedOf<'access'> | undefined
  readonly bans?: readonly SignedOf<'ban'>[]
  readonly passes?: readonly JoinTicket[]
  /** Vouchers of these passes that no plan has named yet. */
  readonly vouchers?: readonly Voucher[]
}

/** The access after a change; the same object if it changes nothing. */
export function changedAccess(before: Access, change: AccessChange): Access {
  const { order, bans = [], passes = [], vouchers = [] } = change
  if (order === undefined && bans.length + passes.length === 0) return before
  const settings = order?.statement ?? before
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
 * The operator's orders about access that no plan has carried out yet. A new secret is taken only by a proposer that has
 * it: a plan that names a secret which nobody has would lock newcomers out.
 */
export function pendingAccess(
  parent: ClusterPlan,
  statements: readonly SignedStatement[],
  secrets: readonly Hash[],
): Pick<AccessChange, 'order'> & { readonly bans: readonly SignedOf<'ban'>[] } {
  if (levelOf(parent.header) === 1) return { bans: [] }
  const { operators, serial, secret, banned } = accessOf(parent.body)
  const isOrder = ({ signer }: SignedStatement): boolean => operators.includes(signer)
  const [order] = statementsOf(statements, 'access', parent.header)
    .filter((signed) => isOrder(signed) && signed.statement.serial > serial)
    .filter(({ statement }) => statement.secret === secret || secrets.includes(statement.secret))
    .toSorted((a, b) => b.statement.serial - a.statement.serial)
  const bans = statementsOf(statements, 'ban', parent.header).filter(
    (signed) => isOrder(signed) && signed.statement.subjects.some((id) => !banned.includes(id)),
  )
  return { order, bans }
}

/** Machines that may come in, and those that may not. */
export interface Admitted {
  readonly nodes: readonly NodeId[]
  readonly passes: readonly JoinTicket[]
  readonly vouchers: readonly Voucher[]
  readonly refused: readonly { readonly node: NodeId; readonly fault: PassFault }[]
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

/** Whom of these the plan may take in, in this order. A voucher lets in as many as the operator wrote into it. */
export function admitNewcomers(input: AdmissionInput, wanted: readonly NodeId[]): Admitted {
  const { access, retired } = input
  const clock = provenClock(access, input.clock)
  if (access.admission === 'open') return { nodes: wanted, passes: [], vouchers: [], refused: [] }
  const used = new Map(access.vouchers.map(({ voucher, used: count }) => [voucher.key, count]))
  const fresh = new Map<string, Voucher>()
  const passes: JoinTicket[] = []
  const refused: { readonly node: NodeId; readonly fault: PassFault }[] = []
  for (const node of wanted) {
    const shown = genuinePassOf(input.recordOf(node), { ...access, networkId: input.networkId }, input.crypto)
    const former = retired.find(({ nodeId }) => nodeId === node)
    const fault = faultOf(shown, former, used, clock)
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
 * The time by which vouchers are judged, in seconds since 1970. A clock may be slow, but it cannot be earlier than the day on
 * which the operator signed the newest pass of the plan.
 */
export function provenClock({ newestPass }: Pick<Access, 'newestPass'>, clock: number): number {
  return Math.max(clock, Math.floor(newestPass / 1_000))
}

function faultOf(
  shown: PresentedTicket | undefined,
  former: Retired | undefined,
  used: ReadonlyMap<string, number>,
  clock: number,
): PassFault | undefined {
  if (shown === undefined) return 'no-pass'
  const { pass, voucher } = shown
  if (!isNewEnough(pass, former)) return 'used-before'
  if (voucher?.key !== pass.signer) return undefined
  if (clock > voucher.until) return 'voucher-over'
  const isFull = (used.get(voucher.key) ?? 0) >= voucher.machines
  return isFull || (!used.has(voucher.key) && used.size >= vouchersMax) ? 'voucher-full' : undefined
}

/**
 * The serial of the newest pass that a node may have when it is retired, as far as this planner knows: the operator may
 * have let it in again while it was a member.
 */
export function newestPassOf(
  id: NodeId,
  { access, networkId, crypto, recordOf }: Omit<AdmissionInput, 'retired' | 'clock'>,
  statements: readonly SignedStatement[],
): number {
  const shown = genuinePassOf(recordOf(id), { ...access, networkId }, crypto)
  const given = statements.flatMap(({ statement }) =>
    statement.kind === 'admit' && statement.subject === id ? [statement.serial] : [],
  )
  return Math.max(access.newestPass, shown?.pass.serial ?? 0, ...given)
}

/** Whether a pass was signed after its machine was retired: an old one lets nobody in again. */
export function isNewEnough(pass: JoinTicket, former: Pick<Retired, 'after'> | undefined): boolean {
  return pass.serial > (former?.after ?? -1)
}

/** Results for each record's keys: a pass is checked once, not with every message. */
const checked = new WeakMap<
  object,
  { readonly rule: string; readonly verify: Crypto['verifyOperator']; readonly isGenuine: boolean }
>()

/** The pass that a record shows, if it is genuine. */
export function genuinePassOf(
  record: Pick<MemberRecord, 'nodeId' | 'specKeys'> | undefined,
  rule: PassRule,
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
