import type { SiteNode, SiteResource } from '../../../api/site-resources.ts'
import { isFinal } from '../../../apps/record.ts'
import { clipped, listMax, sentenceLengthMax } from '../../../api/report-limits.ts'
import {
  hasNoK3s,
  nodeUnreachable,
  quorumLost,
  rolloutStalled,
  type Rule,
  ruleOf,
  rules,
  stalls,
} from '../../../site-view/rules.ts'
import type { Problem } from './wire.ts'

/** What one look at the site shows. */
export interface Findings {
  /** By id, without those that a planned reboot or another problem explains. */
  readonly problems: ReadonlyMap<string, Problem>
  /** Whether a problem is seen to be gone. A silent node proves nothing. */
  readonly isOver: (problem: Problem, firedAgoMs: number) => boolean
}

interface Found {
  readonly rule: Rule
  readonly problem: Problem
}

const symptoms: ReadonlySet<string> = new Set(
  Object.values(rules).flatMap((rule) => (rule?.isSymptom ? rule.name : [])),
)

/** Pure. */
export function findingsIn(site: SiteResource, rebooting: ReadonlySet<string>): Findings {
  const { rollout, via } = site
  const nodes = site.nodes.filter(({ role, liveness }) => role !== '' && liveness !== 'left')
  const absent = nodes.filter(({ knowledge }) => knowledge === 'silent')
  const all = [
    ...absent.map((node) => found(nodeUnreachable, unreachable(node.name, via.name), node)),
    ...nodes.flatMap(reportedBy),
    ...(rollout && stalls.includes(rollout.reason) ? [found(rolloutStalled, rollout)] : []),
  ]
  const isDisturbed = rebooting.size > 0 || all.some(({ rule }) => rule === quorumLost)
  const isPlanned = rebooting.size > 0 && absent.every(({ nodeId, voter }) => !voter || rebooting.has(nodeId))
  const isOnlyReboot = rebooting.size > 0 && absent.every(({ nodeId }) => rebooting.has(nodeId))
  const isExplained = ({ rule, problem }: Found): boolean =>
    rule === quorumLost
      ? isPlanned
      : rebooting.has(problem.nodeId) ||
        (rule.isSymptom === true && (isUrgent(problem) ? isOnlyReboot : isDisturbed))
  const isOver = ({ name, nodeId }: Problem, firedAgoMs: number): boolean => {
    // A condition shows only its worst reason.
    if (all.some(({ problem }) => problem.name === name && problem.nodeId === nodeId)) return false
    if (nodeId === '') {
      // The node that knew of it may have gone since.
      const mayBeUnseen = symptoms.has(name) && absent.some(({ since }) => site.now - since < firedAgoMs)
      const isRetried =
        [rules.ApplicationsCurrent?.name, rules.ApplicationsReady?.name].includes(name) &&
        site.applications?.some(({ step }) => !isFinal(step))
      return (
        !isDisturbed &&
        !mayBeUnseen &&
        !isRetried &&
        nodes.some((node) => node.role !== 'worker' && isTelling(node))
      )
    }
    const node = nodes.find((one) => one.nodeId === nodeId)
    return node === undefined || name === nodeUnreachable.name || isTelling(node)
  }
  return {
    problems: new Map(all.filter((one) => !isExplained(one)).map(({ problem }) => [problem.id, problem])),
    isOver,
  }
}

/** A report has only the first false conditions, and many are unknown until the node is ready. */
export function isTelling(node: SiteNode): boolean {
  const { knowledge, report } = node
  return (
    knowledge === 'current' &&
    report !== null &&
    (report.ready || hasNoK3s(node)) &&
    report.problems.length < listMax
  )
}

/** Whether the alert for a problem is due within seconds. */
export function isUrgent({ name, reason }: Problem): boolean {
  return Object.values<Rule | null>(rules).some(
    (rule) => rule?.name === name && rule.urgent?.includes(reason),
  )
}

function reportedBy(node: SiteNode): readonly Found[] {
  if (node.knowledge !== 'current') return []
  return (node.report?.problems ?? []).flatMap(({ type, ...words }) => {
    const rule = ruleOf(type)
    if (rule === null || rule.except?.includes(words.reason) || (type === 'K3sReady' && hasNoK3s(node)))
      return []
    if (rule === quorumLost) return found(rule, { ...words, reason: 'NoQuorum' })
    return found(rule, words, rule.scope === 'node' || rule.local?.includes(words.reason) ? node : undefined)
  })
}

type Words = Pick<Problem, 'reason' | 'message' | 'hint'>

function unreachable(name: string, from: string): Words {
  return {
    reason: 'Silent',
    message: `${name} is unreachable from ${from}.`,
    hint: 'Check its power and its cable, then run `muster why`.',
  }
}

/** A node's reasons alternate while k3s restarts, but another reason for the site is news. */
function found(rule: Rule, { reason, message, hint }: Words, node?: SiteNode): Found {
  const { name, severity } = rule
  const advice = hint.includes('`muster ') ? hint : `${hint} \`muster status --all\` shows more.`.trim()
  const machine = node?.machine && !message.includes(node.machine) ? ` The machine: ${node.machine}.` : ''
  const problem = {
    id: `${name}/${node?.nodeId ?? reason}`,
    name,
    severity,
    reason,
    nodeId: node?.nodeId ?? '',
    node: node?.name ?? '',
    message: clipped(message, sentenceLengthMax - machine.length) + machine,
    hint: clipped(advice),
  }
  return { rule, problem }
}
