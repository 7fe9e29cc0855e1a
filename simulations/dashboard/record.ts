import { type Heard, presentSite } from '../../src/agent/site/present-site.ts'
import { nodeReport } from '../../src/agent/site/report.ts'
import { nodeStatus } from '../../src/agent/status.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { NodeView } from '../../src/core/node.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import type { NodeStatus } from '../../src/core/status/types.ts'
import type { Recording } from '../../src/dashboard/simulation.ts'
import { presentView } from '../../src/site-view/present.ts'
import { outdated, type SiteView } from '../../src/site-view/view.ts'
import { simulate } from '../run/simulate.ts'
import type { Scenario, ScenarioEvent } from '../scenarios/schema.ts'
import { kindsOf, nameOf, spanMs } from '../scenarios/syntax.ts'
import { scenarioPlan } from '../scenarios/to-plan.ts'
import type { Core } from '../world/core.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'

/** Runs a scenario once, and records what a dashboard on its first running machine would show. */
export function record(scenario: Scenario, seed: number, framesMax = 300): Recording {
  const plan = scenarioPlan(scenario, seed)
  const camera = new Camera()
  const frames: Recording['frames'][number][] = []
  const at = (world: World): void => {
    const last = frames.at(-1)?.view
    const view = camera.viewOf(world) ?? (last && { ...outdated(last), headline: 'No machine is running' })
    if (view !== undefined) frames.push({ atMs: world.timeline.now, view })
  }
  const everyMs = Math.ceil(plan.horizonMs / framesMax / 1_000) * 1_000
  const { violations } = simulate(plan, { look: { everyMs, at } }).result
  const marks = [
    ...(scenario.timeline ?? []).flatMap(marksOf),
    ...violations.map(({ at: atMs, invariant, text }) => ({ atMs, text: `${invariant} was broken: ${text}` })),
  ]
  const joined = [...Map.groupBy(marks, ({ atMs }) => atMs)].map(([atMs, same]) => ({
    atMs,
    text: same.map(({ text }) => text).join('; '),
  }))
  return { name: scenario.name, frames, marks: joined.toSorted((a, b) => a.atMs - b.atMs) }
}

function marksOf(event: ScenarioEvent): Recording['marks'] {
  const text = kindsOf(event).map((kind) => `${kind.replace('_', ' ')} ${event[kind]}`).join()
  const atMs = spanMs(event.at)
  return [{ atMs, text }, ...(event.for === undefined ? [] : [{ atMs: atMs + spanMs(event.for), text: `end of ${text}` }])]
}

/** Does what an agent does for `GET /v1/site`, with the same functions, but reads the other nodes directly. */
class Camera {
  readonly #logs = new WeakMap<Core, ConditionLog>()

  viewOf(world: World): SiteView | undefined {
    const running = world.machines.filter(({ isOn, isPaused }) => isOn && !isPaused)
    const [viewpoint] = running
    if (viewpoint === undefined) return undefined
    const own = this.#observe(viewpoint)
    const heard = (id: NodeId): Heard => {
      const machine = running.find((one) => one.id === id)
      const isReached = machine && (machine === viewpoint || world.network.reaches(viewpoint.index, machine.index))
      if (isReached !== true || machine === undefined) return { outcome: 'silent' }
      const { view, status } = this.#observe(machine)
      return { outcome: 'answered', last: { report: nodeReport(view, status, null), at: own.view.now } }
    }
    const site = presentSite({ ...own, heard, timeMs: world.timeline.now })
    return withScenarioNames(presentView({ site, events: [], plans: [], backups: [] }))
  }

  #observe(machine: Machine): { readonly view: NodeView; readonly status: NodeStatus } {
    const core = machine.core as Core
    const log = this.#logs.get(core) ?? new ConditionLog()
    this.#logs.set(core, log)
    const view = core.view()
    const around = { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }
    return { view, status: nodeStatus(view, around, log) }
  }
}

/** The simulator's `host0` is a scenario's `h1`. */
function withScenarioNames(view: SiteView): SiteView {
  return JSON.parse(JSON.stringify(view).replaceAll(/\bhost(\d+)/g, (_, index) => nameOf(Number(index)))) as SiteView
}
