import type { Condition } from './condition.ts'

/** The conditions that say whether pods work on a node. Each is checked only if the one before it holds. */
export const podConditionTypes = ['PodsStart', 'ServicesReachable', 'DnsResolves'] as const

export type PodConditionType = (typeof podConditionTypes)[number]

export function isPodCondition({ type }: { readonly type: string }): boolean {
  return podConditionTypes.some((one) => one === type)
}

/** Whether k3s is ready, and no check of pods fails. */
export function runsApplications(conditions: readonly Pick<Condition, 'type' | 'status'>[]): boolean {
  return (
    conditions.some(({ type, status }) => type === 'K3sReady' && status === 'true') &&
    !conditions.some((one) => isPodCondition(one) && one.status === 'false')
  )
}

/** Whether the core of a node waits for its disk. What it knows of k3s and of other nodes is then outdated. */
export function isStalled(conditions: readonly Pick<Condition, 'type' | 'status'>[]): boolean {
  return conditions.some(({ type, status }) => type === 'StateWritable' && status === 'false')
}

/** Whether a node may be called ready. */
export function isReady(conditions: readonly Pick<Condition, 'type' | 'status'>[]): boolean {
  return runsApplications(conditions) && !isStalled(conditions)
}

type Checked = Pick<Condition, 'type' | 'status' | 'reason' | 'message'>

/** Which checks of pods pass, to be remembered before a new image or configuration is tried. */
export function podBaseline(conditions: readonly Checked[]): Readonly<Record<string, boolean>> {
  return Object.fromEntries(
    conditions.filter(isPodCondition).map(({ type, status }) => [type, status === 'true']),
  )
}

/**
 * Why pods work less well than in the baseline; undefined if they do not. If the baseline has no check of pods,
 * they are taken to have worked when k3s was ready.
 */
export function podRegression(
  conditions: readonly Checked[],
  baseline: Readonly<Record<string, unknown>>,
): string | undefined {
  const regressed = conditions
    .filter(isPodCondition)
    .find(({ type, status, reason }) =>
      type in baseline
        ? baseline[type] === true && status !== 'true' && reason !== 'NotChecked'
        : baseline['k3sReady'] === true && status === 'false',
    )
  return regressed?.message.replace(/\.$/, '')
}
