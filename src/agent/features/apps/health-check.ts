import type { AppItem } from '../../../api/app-resources.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { AppHealth } from './health.ts'

/** Between two checks, while all is well and neither an application nor a node changes. */
const calmMs = 20_000

interface HealthCheckInit extends Uses<'now'> {
  /** Whether this node is a server with a Kubernetes API. */
  readonly canCheck: () => boolean
  readonly items: () => readonly Pick<AppItem, 'name' | 'serial' | 'step'>[]
  /** The names of the nodes that are dead. */
  readonly off: () => readonly string[]
  readonly check: () => Promise<readonly AppHealth[]>
}

/** Notices, on a server, that the pods of an application fail after its release has succeeded. */
export class HealthCheck implements Controller {
  readonly name = 'app-health'
  readonly everyMs = 4_000
  readonly #init: HealthCheckInit
  #last:
    | {
        readonly at: number
        readonly off: string
        readonly states: readonly string[]
        readonly apps: readonly AppHealth[]
      }
    | undefined

  constructor(init: HealthCheckInit) {
    this.#init = init
  }

  /** What was found before an application's last change says nothing about it. */
  get condition(): ConditionDraft | undefined {
    const { states = [], apps = [] } = this.#last ?? {}
    const unchanged = this.#init.items().filter((item) => states.includes(stateOf(item)))
    const current = apps.filter(({ name }) => unchanged.some((item) => item.name === name))
    if (current.length === 0) return undefined
    const faults = current.flatMap(({ fault }) => fault ?? [])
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

  async reconcile(): Promise<void> {
    const { now, canCheck, items, check } = this.#init
    if (!canCheck()) return void (this.#last = undefined)
    const [at, off, states, last] = [now(), this.#init.off().join(), items().map(stateOf), this.#last]
    const isCalm =
      last?.off === off &&
      last.states.join() === states.join() &&
      at - last.at < calmMs &&
      last.apps.every(({ fault }) => fault === undefined)
    if (!isCalm) this.#last = { at, off, states, apps: await check() }
  }
}

function stateOf({ name, serial, step }: Pick<AppItem, 'name' | 'serial' | 'step'>): string {
  return `${name} ${serial} ${step}`
}
