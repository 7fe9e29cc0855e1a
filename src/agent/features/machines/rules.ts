import type { RuleOutcome } from '../../../config/index.ts'
import type { MemberRecord } from '../../../core/model/member.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import { listed } from '../../../core/status/phrases.ts'
import { sha256 } from '../../../system/sha256.ts'

/** `ShownMachine.rules`. */
export function shownRules(outcome: RuleOutcome | undefined): string {
  if (outcome === undefined) return ''
  const { all, matched } = outcome
  const bits = matched.reduce((sum, name) => sum | (1n << BigInt(all.indexOf(name))), 0n)
  return `${sha256(JSON.stringify(all)).slice(0, 8)} ${bits.toString(16)}`
}

/** A node of the plan. */
export interface RuledNode {
  readonly name: string
  readonly isSelf: boolean
  /** Undefined: nothing is known of it. */
  readonly record: Pick<MemberRecord, 'specKeys' | 'facts'> | undefined
  readonly isAlive: boolean
}

/**
 * @param hostname the name that the configuration gives this machine
 * @param pending the rules that have begun to match since the configuration was applied
 */
export function rulesCondition(
  outcome: RuleOutcome,
  nodes: readonly RuledNode[],
  hostname: string | undefined,
  pending: readonly string[] = [],
): ConditionDraft {
  const hint = 'Compare the rules in site.yaml with `muster get machines -o wide`.'
  const fault = (
    reason: 'Conflict' | 'SharedSerial' | 'SharedName' | 'Unmatched',
    message: string,
  ): ConditionDraft => draft('RulesApplied', 'false', reason, message, hint)
  const [conflict] = outcome.conflicts
  if (conflict !== undefined) return fault('Conflict', `On this machine, ${conflict}. The later one applies.`)
  if (pending.length > 0) {
    const message = `This machine did not match ${listed(pending)} yet when it booted.`
    return draft(
      'RulesApplied',
      'false',
      'Pending',
      message,
      'Reboot it with `muster rollout restart --only NODE`.',
    )
  }
  const serial = nodes.find(({ isSelf }) => isSelf)?.record?.specKeys['serial']
  // A dead node with the same serial number is this machine before a reset.
  const twinBy = (isTwin: (record: NonNullable<RuledNode['record']>) => boolean): string | undefined =>
    nodes.find(({ isSelf, isAlive, record }) => !isSelf && isAlive && record && isTwin(record))?.name
  const twin = outcome.isBySerial && serial && twinBy(({ specKeys }) => specKeys['serial'] === serial)
  if (twin)
    return fault(
      'SharedSerial',
      `${twin} has the same serial number, ${serial}, so a rule for one matches both. Match \`mac\` instead.`,
    )
  const namesake = outcome.givesName && twinBy(({ facts }) => facts.hostname === hostname)
  if (namesake)
    return fault('SharedName', `A rule gives the hostname ${hostname} to this machine and to ${namesake}.`)
  const [digest] = shownRules(outcome).split(' ')
  const shown = nodes.map(
    ({ record }) => new RegExp(`^${digest} ([\\da-f]+)$`).exec(record?.specKeys['rules'] ?? '')?.[1],
  )
  // During a rollout, and with a node that has never been seen, it is not known.
  if (shown.length > 0 && !shown.includes(undefined)) {
    const bits = shown.reduce((sum, each) => sum | BigInt(`0x${each}`), 0n)
    const unmatched = outcome.all.filter((_, index) => (bits & (1n << BigInt(index))) === 0n)
    if (unmatched.length > 0)
      return fault(
        'Unmatched',
        `No machine matches the rule${unmatched.length > 1 ? 's' : ''} ${listed(unmatched)}.`,
      )
  }
  const matched = outcome.matched.length === 0 ? 'no rule' : listed(outcome.matched)
  return draft('RulesApplied', 'true', 'Applied', `This machine matches ${matched}.`)
}
