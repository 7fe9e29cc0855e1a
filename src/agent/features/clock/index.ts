import { join } from 'node:path'
import { clockQualities } from '../../../core/model/time-choice.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import { isMachine } from '../../own-config.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { ClockController } from './controller.ts'
import type { RememberedTime } from './own-clock.ts'
import { peersIn } from './survey.ts'
import { TimedK3s } from './timed-k3s.ts'

export type ClockFeature = Feature & { readonly clock: ClockController; readonly k3s: TimedK3s }

/** Agrees on the time with the other nodes, and makes k3s follow it. */
export async function clockFeature(context: Context): Promise<ClockFeature> {
  const { wallClock: wall, dateRepair: repair, config, root, glance, self } = context
  const memory = new JsonCache<RememberedTime>(join(root, config.stateDirectory, 'clock.json'))
  const found = await memory.load()
  const clock = new ClockController({
    ...context,
    wall,
    remembered:
      typeof found?.timeMs === 'number' && clockQualities.includes(found.quality) ? found : undefined,
    // A slow disk must not delay k3s. A full one has its own condition.
    remember: (time) => void memory.save(time),
    // On another distribution the clock belongs to its administrator, and to whatever else runs there.
    maySet: config.setClock ?? isMachine(root),
    peers: () => peersIn(glance().chain.newest?.plan, self),
  })
  const planHash = (): string => glance().chain.hash
  const k3s = new TimedK3s({ ...context, repair, clock, wallMs: () => wall.nowMs(), planHash })
  return {
    clock,
    k3s,
    controllers: [clock],
    conditions: () => k3s.conditions,
    waiting: () => k3s.waiting,
    aroundK3s: (inner) => k3s.around(inner),
  }
}
