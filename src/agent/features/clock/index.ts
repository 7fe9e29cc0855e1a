import { join } from 'node:path'
import { isMachine } from '../../own-config.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { ClockController } from './controller.ts'
import { openTimeMemory } from './memory.ts'
import { peersIn } from './survey.ts'
import { TimedK3s } from './timed-k3s.ts'

export type ClockFeature = Feature & { readonly clock: ClockController; readonly k3s: TimedK3s }

/** Agrees on the time with the other nodes, and makes k3s follow it. */
export async function clockFeature(context: Context): Promise<ClockFeature> {
  const { wallClock: wall, dateRepair: repair, config, root, glance, self } = context
  const clock = new ClockController({
    ...context,
    wall,
    memory: await openTimeMemory(join(root, config.stateDirectory, 'clock.json')),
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
