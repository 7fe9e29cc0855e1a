import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { AppHealth } from '../apps/health.ts'
import { liveNodes } from './peers.ts'

interface AppCheckInit extends Uses<'glance' | 'self'> {
  readonly checkApps: () => Promise<readonly AppHealth[]>
}

/** Notices, on a server, that the pods of an application fail after its release has succeeded. */
export class AppCheck implements Controller {
  readonly name = 'alert-apps'
  readonly everyMs = 20_000
  condition: ConditionDraft | undefined
  readonly #init: AppCheckInit

  constructor(init: AppCheckInit) {
    this.#init = init
  }

  async reconcile(): Promise<void> {
    const { glance, self, checkApps } = this.#init
    const apps = liveNodes(glance(), 'control-plane').includes(self) ? await checkApps() : []
    this.condition = apps.length === 0 ? undefined : conditionOf(apps.flatMap(({ fault }) => fault ?? []))
  }
}

function conditionOf(faults: readonly string[]): ConditionDraft {
  return faults.length === 0
    ? draft('ApplicationsReady', 'true', 'Ready', 'The workloads of all applications are ready.')
    : draft(
        'ApplicationsReady',
        'false',
        'NotReady',
        faults.join(' '),
        'Run `kubectl get pods --all-namespaces`.',
      )
}
