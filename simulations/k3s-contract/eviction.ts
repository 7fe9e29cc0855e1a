import type { KubeObject, Objects } from './objects.ts'
import { ApiError, conditionOf } from './objects.ts'
import { deletePod } from './pods.ts'

export interface DeleteOptions {
  readonly gracePeriodSeconds?: number
  readonly preconditions?: { readonly uid?: string }
}

/** Deletes a pod if its disruption budget allows it (Kubernetes pkg/registry/core/pod/storage/eviction.go). */
export async function evict(
  objects: Objects,
  pod: KubeObject,
  { deleteOptions = {} }: { readonly deleteOptions?: DeleteOptions },
): Promise<object> {
  const { phase } = pod.status ?? {}
  // Whoever does not run yet, or ends anyway, disrupts nothing.
  const isGuarded = phase === 'Running' && pod.metadata.deletionTimestamp === undefined
  if (isGuarded) await checkBudget(objects, pod)
  await deletePod(objects, pod, deleteOptions.gracePeriodSeconds)
  return { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success', code: 201 }
}

async function checkBudget(objects: Objects, pod: KubeObject): Promise<void> {
  const { namespace, labels = {} } = pod.metadata
  const matches = (budget: KubeObject, of: Readonly<Record<string, string>>): boolean =>
    Object.entries(budget.spec?.selector?.matchLabels ?? {}).every(([key, value]) => of[key] === value)
  const budgets = (await objects.list('poddisruptionbudgets', namespace)).filter((budget) =>
    matches(budget, labels),
  )
  const [budget] = budgets
  if (budget === undefined) return
  if (budgets.length > 1) {
    const message =
      'This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.'
    throw new ApiError(500, 'InternalError', message)
  }
  const guarded = (await objects.list('pods', namespace)).filter(
    ({ metadata }) => metadata.deletionTimestamp === undefined && matches(budget, metadata.labels ?? {}),
  )
  const healthy = guarded.filter((each) => conditionOf(each, 'Ready')?.status === 'True').length
  const desired = desiredHealthy(budget, guarded.length)
  if (healthy > desired) return
  const { name } = budget.metadata
  const cause = `The disruption budget ${name} needs ${desired} healthy pods and has ${healthy} currently`
  const message = "Cannot evict pod as it would violate the pod's disruption budget."
  throw new ApiError(429, 'TooManyRequests', message, {
    causes: [{ reason: 'DisruptionBudget', message: cause }],
  })
}

function desiredHealthy({ spec = {} }: KubeObject, expected: number): number {
  const { minAvailable, maxUnavailable } = spec
  const count = (value: number | string): number =>
    typeof value === 'number' ? value : Math.ceil((Number.parseInt(value, 10) / 100) * expected)
  if (minAvailable !== undefined) return count(minAvailable)
  return Math.max(0, expected - count(maxUnavailable ?? 0))
}
