import type { Entry } from '../../src/agent/features/events/entry.ts'
import { Recorder } from '../../src/agent/features/events/recorder.ts'
import { type Heard, presentSite } from '../../src/agent/features/site/present-site.ts'
import { nodeReport } from '../../src/agent/features/site/report.ts'
import { SiteEvents } from '../../src/agent/features/site/site-events.ts'
import { nodeStatus } from '../../src/agent/status.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import type { NodeStatus } from '../../src/core/status/types.ts'
import { eventsShownMax, presentView } from '../../src/site-view/present.ts'
import type { SiteView } from '../../src/site-view/view.ts'
import { nameOf } from '../scenarios/syntax.ts'
import type { Core } from '../world/core.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'

/** Only so many machines record events. They also see what happens to the others. */
const recordersMax = 12

const ignore = (): void => undefined

/** Does what the agents do for a dashboard, with the same functions, but reads the other nodes directly. */
export class Camera {
  readonly #logs = new WeakMap<Core, ConditionLog>()
  readonly #recorders = new WeakMap<Core, Recorder>()
  readonly #journals = new Map<NodeId, Entry[]>()

  /** Lets the nodes record their events. Call it every second. */
  observe(world: World): void {
    for (const machine of runningIn(world).filter(({ index }) => index < recordersMax)) {
      const core = machine.core as Core
      const recorder = this.#recorders.get(core) ?? this.#newRecorder(core, world)
      recorder.observePlan(core.view().chain)
      recorder.observe(this.#statusOf(core))
    }
  }

  /** The site as its first running machine sees it; undefined if none runs. */
  viewOf(world: World): SiteView | undefined {
    const running = runningIn(world)
    const [viewpoint] = running
    if (viewpoint?.core === undefined) return undefined
    const view = viewpoint.core.view()
    const timeMs = world.timeline.now
    const heard = (id: NodeId): Heard => {
      const machine = running.find((one) => one.id === id)
      if (machine?.core === undefined || !world.network.reaches(viewpoint.index, machine.index))
        return { outcome: 'silent' }
      return {
        outcome: 'answered',
        last: { report: nodeReport(machine.core.view(), this.#statusOf(machine.core), null), at: view.now },
      }
    }
    const recorded = (id: NodeId) => ({
      outcome: 'answered' as const,
      events: { entries: this.#journals.get(id) ?? [], origins: new Map(), zeroMs: timeMs - view.now },
    })
    const history = new SiteEvents({
      view: () => view,
      timeMs: () => timeMs,
      own: () => this.#journals.get(view.self) ?? [],
      survey: { revision: 0, heard: recorded },
    })
    const site = presentSite({ view, status: this.#statusOf(viewpoint.core), heard, timeMs })
    const events = history.list({ limit: eventsShownMax }).items
    return withScenarioNames(presentView({ site, events, plans: history.plans().items, backups: [] }))
  }

  #newRecorder(core: Core, world: World): Recorder {
    const { self } = core.view()
    const entries = this.#journals.get(self) ?? []
    this.#journals.set(self, entries)
    const recorder = new Recorder({
      journal: { entries, add: (entry) => void entries.push({ ...entry, sequence: entries.length + 1 }) },
      view: () => core.view(),
      timeMs: () => world.timeline.now,
      scrub: (text) => text,
      logger: { info: ignore, warn: ignore, error: ignore },
    })
    this.#recorders.set(core, recorder)
    return recorder
  }

  #statusOf(core: Core): NodeStatus {
    const log = this.#logs.get(core) ?? new ConditionLog()
    this.#logs.set(core, log)
    return nodeStatus(
      core.view(),
      { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined },
      log,
    )
  }
}

function runningIn({ machines }: World): readonly Machine[] {
  return machines.filter(({ isOn, isPaused }) => isOn && !isPaused)
}

/** The simulator's `host0` is a scenario's `h1`. */
function withScenarioNames(view: SiteView): SiteView {
  return JSON.parse(
    JSON.stringify(view).replaceAll(/\bhost(\d+)/g, (_, index) => nameOf(Number(index))),
  ) as SiteView
}
