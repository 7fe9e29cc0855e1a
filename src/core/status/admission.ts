import { presentedTicket } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import { shortId } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import type { TicketFault } from '../planner/notes.ts'
import { clockHint, expirySentence } from '../planner/voucher-expiry.ts'
import { type ConditionDraft, draft, relayed, waitFor, type WaitingDraft } from './condition-log.ts'
import { lockoutOf } from './lockout.ts'
import { counted, listed } from './phrases.ts'
import type { PendingNode, StatusInput } from './types.ts'

/** Why a machine with the token cannot join. Follows its name or `This machine`. */
export const pendingReasons: Readonly<Record<TicketFault, string>> = {
  'no-pass': 'is not admitted',
  'used-before': 'was removed from the cluster and needs to be admitted again',
  'voucher-full': 'has a voucher that is used up',
  'voucher-over': 'has an expired voucher',
}

const strangerHint = 'If you do not recognise the machine, your token has leaked: run `muster token rotate`.'

function nameOf({ hostname, nodeId }: PendingNode): string {
  return hostname === '' ? shortId(nodeId) : hostname
}

function admit(fingerprint: string): string {
  return `\`muster node admit ${fingerprint} --operator-key FILE\``
}

/** Both dates of a node's expired voucher, and what to do about a wrong clock. */
function expiry({ view, clock }: StatusInput, nodeId: NodeId, shown?: number): string {
  const record = membersById(view).get(nodeId)?.record
  const until = shown ?? (record && presentedTicket(record)?.voucher?.until)
  const hint =
    until !== undefined && clock <= until
      ? 'The clock of a cluster node is past that date: check the clocks with `muster why` on the nodes.'
      : clockHint
  return `${expirySentence(until, clock)} ${hint}`
}

/** Who may join, and which nodes are pending. */
export function admission(input: StatusInput): ConditionDraft {
  const { gater } = input
  const { guests: pending } = gater
  if (gater.admission === 'open' && !gater.isTurnedAway)
    return draft('Admission', 'true', 'Open', 'Admission is open: any machine with the token can join.')
  const [first] = pending
  if (first === undefined)
    return draft('Admission', 'true', 'Guarded', 'Only machines that the operator admits can join.')
  const late = pending.find(({ fault }) => fault === 'voucher-over')
  const hint =
    late === undefined ? strangerHint : `${expiry(input, late.nodeId, late.voucherUntil)} ${strangerHint}`
  if (pending.length === 1) {
    const name = nameOf(first)
    const message = `${name} ${pendingReasons[first.fault]}. If its console shows fingerprint ${first.fingerprint}, admit it with ${admit(first.fingerprint)}.`
    return draft('Admission', 'false', 'MachinesWait', message, hint)
  }
  const names = pending.map((one) => `${nameOf(one)} (${one.fingerprint})`)
  const message = `${counted(pending.length, 'node')} are pending admission: ${listed(names)}. Compare each fingerprint with the machine's console, then run ${admit('FINGERPRINT')}.`
  return draft('Admission', 'false', 'MachinesWait', message, hint)
}

/** A certified plan that breaks the rules, and that this node does not follow; empty: there is none. */
export function planTrusted({ refusedPlan }: StatusInput): readonly ConditionDraft[] {
  if (refusedPlan === undefined) return []
  const { clusterId, generation, from, reason, message } = refusedPlan
  return [
    relayed(
      'PlanTrusted',
      reason,
      `This node rejected plan generation ${generation} of cluster ${clusterId.slice(0, 8)}, received from ${shortId(from)}: ${message}.`,
      reason === 'OpenCluster'
        ? "Restrict admission with `muster admission`, or remove `admission` and `voucher` from this machine's configuration."
        : 'A majority of the voters signed this plan. Inspect those nodes, and ban any that are not yours.',
    ),
  ]
}

/** Whether this machine has the token but is not admitted. */
export function isOutside({ gater, plan }: StatusInput): boolean {
  return gater.fault !== undefined || gater.isTurnedAway || (plan === undefined && !gater.isLetIn)
}

/** The wait of a machine that is not admitted. */
export function admissionWait(input: StatusInput): readonly WaitingDraft[] {
  const lockout = lockoutOf(input)
  if (lockout !== undefined) return [waitFor('admission', lockout.message)]
  if (!isOutside(input)) return []
  const { fingerprint, fault = 'no-pass' } = input.gater
  const message = `This machine ${pendingReasons[fault]}. Its fingerprint is ${fingerprint}. To admit it, run ${admit(fingerprint)} here or on any cluster node.`
  return [
    waitFor('admission', fault === 'voucher-over' ? `${message} ${expiry(input, input.self)}` : message),
  ]
}
