import { setTimeout as sleep } from 'node:timers/promises'
import { isHook, objectOf, type Rendered, titleOf, withFields } from '../../../apps/objects.ts'
import { mountedClaims } from '../../../apps/pod-needs.ts'
import { refused } from '../../../apps/release.ts'
import { fieldsOf, itemsOf } from '../../../core/model/json.ts'
import { are, listed } from '../../../core/status/phrases.ts'
import type { Trial } from './dry-run.ts'
import type { PartsInit } from './planner.ts'
import { KubeWorkloads } from './workloads.ts'

const pollMs = 1_000

/** Helm would wait in vain for a pod on an absent node, or for a claim that no pod mounts yet. */
export async function canHelmWait({ api }: PartsInit, trials: readonly Trial[]): Promise<boolean> {
  const sent = trials.filter(({ object }) => !isHook(object))
  const mounted = new Set(sent.flatMap(({ object }) => mountedClaims(object)))
  const isIdle = ({ object, live }: Trial): boolean =>
    object.kind === 'PersistentVolumeClaim' &&
    !mounted.has(object.name) &&
    fieldsOf(live?.fields['status'])['phase'] !== 'Bound'
  if (sent.some(isIdle)) return false
  const hasSets = sent.some(({ object }) => object.kind === 'DaemonSet' || object.kind === 'StatefulSet')
  return !hasSets || (await new KubeWorkloads(api).absentNodes()).length === 0
}

/** Whether it deletes itself sooner than this after its end. Helm watches a hook from its start. */
export function isBriefJob(object: Rendered, seconds: number): boolean {
  const { ttlSecondsAfterFinished: ttl } = fieldsOf(object.fields['spec'])
  return object.kind === 'Job' && !isHook(object) && typeof ttl === 'number' && ttl < seconds
}

export function withTtl({ fields }: Rendered, ttlSecondsAfterFinished: number): Rendered {
  return objectOf(withFields(fields, ['spec'], { ttlSecondsAfterFinished }))
}

/** Waits where Helm does not. Throws ERR_APP_REFUSED after the release's timeout. */
export async function untilReady(
  { api, release, signal }: PartsInit,
  part: string,
  objects: readonly Rendered[],
): Promise<void> {
  const { namespace, timeoutSeconds } = release
  const workloads = new KubeWorkloads(api)
  const others = objects.filter(
    ({ kind, apiVersion }) => kind === 'Job' || kind === 'Pod' || apiVersion.includes('.'),
  )
  for (
    const giveUpAt = performance.now() + 1_000 * timeoutSeconds;
    ;
    await sleep(pollMs, undefined, { signal })
  ) {
    await workloads.unstick(namespace, [part])
    // A later part may free the port of a Service.
    const unready = (await workloads.health(namespace, [part])).unready.filter(
      (each) => !each.startsWith('Service '),
    )
    const lives = await api.survey(others, (each, object) => each.get(object, namespace))
    for (const [at, object] of others.entries()) {
      const live = lives[at]
      if (live?.kind === 'Job' && conditionOf(live, 'Failed') === 'True')
        throw refused(`${titleOf(live)} has failed`)
      if (isUnready(live)) unready.push(titleOf(object))
    }
    if (unready.length === 0) return
    if (performance.now() >= giveUpAt)
      throw refused(`${listed(unready)} ${are(unready.length)} not ready after ${timeoutSeconds} s`)
  }
}

function conditionOf(live: Rendered | undefined, wanted: string): unknown {
  return itemsOf(fieldsOf(live?.fields['status'])['conditions'])
    .map(fieldsOf)
    .find(({ type }) => type === wanted)?.['status']
}

function isUnready(live: Rendered | undefined): boolean {
  const { phase } = fieldsOf(live?.fields['status'])
  const statusOf = (wanted: string): unknown => conditionOf(live, wanted)
  if (live?.kind === 'Job') return statusOf('Complete') !== 'True' && statusOf('Suspended') !== 'True'
  return phase !== 'Succeeded' && (statusOf('Ready') ?? (live?.kind === 'Pod' ? 'False' : 'True')) !== 'True'
}
