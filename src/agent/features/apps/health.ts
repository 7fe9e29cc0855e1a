import type { AppItem } from '../../../api/app-resources.ts'
import { uncheckedText, unreadyText } from '../../../api/app-text.ts'
import type { Health, Workloads } from '../../../apps/ports.ts'
import { isChanging } from '../../../apps/record.ts'
import { within } from '../../../system/time.ts'
import type { Uses } from '../../runtime/feature.ts'
import { causeOf } from './faults.ts'
import type { Library } from './library.ts'

const patienceMs = 15_000

export interface AppHealth extends Pick<Health, 'restarts'> {
  readonly name: string
  /** A sentence. Undefined: its workloads are known to be ready. */
  readonly fault: string | undefined
}

interface HealthInit extends Uses<'time'> {
  readonly workloads: Pick<Workloads, 'health'>
  readonly library: Pick<Library, 'index'>
}

/** Repeats the check that ended the last change of each running application. Only a server can. Never rejects. */
export function checkHealth(
  { workloads, library, time }: HealthInit,
  items: readonly AppItem[],
  off: readonly string[] = [],
): Promise<readonly AppHealth[]> {
  const check = async (
    name: string,
    release: string,
    expected: readonly string[] = [],
  ): Promise<AppHealth> => {
    const { namespace, parts } = await library.index(release)
    const awaited = parts.flatMap((part) => (part.skipsWait ? [] : part.name))
    const { unready, present = expected, restarts } = await workloads.health(namespace, awaited, [], off)
    const deleted = expected.flatMap((each) => (present.includes(each) ? [] : `${each} (deleted)`))
    const fault =
      unready.length + deleted.length === 0 ? undefined : unreadyText(name, [...deleted, ...unready])
    return { name, restarts, fault }
  }
  return Promise.all(
    items.flatMap(({ name, running, step, workloads: expected }) =>
      running === null || isChanging(step)
        ? []
        : within(time, patienceMs, check(name, running.release, expected)).then(
            (health) => health ?? unchecked(name, 'Kubernetes is not responding'),
            (error: unknown) => unchecked(name, causeOf(error)),
          ),
    ),
  )
}

function unchecked(name: string, cause: string): AppHealth {
  return { name, restarts: {}, fault: uncheckedText(name, cause) }
}
