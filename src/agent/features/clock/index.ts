import { join } from 'node:path'
import type { Components, Logger } from '../../../components/index.ts'
import type { AgentConfig } from '../../../config/index.ts'
import type { NodeGlance } from '../../../core/node.ts'
import { isMachine } from '../../own-config.ts'
import { ClockController } from './controller.ts'
import { openTimeMemory } from './memory.ts'
import { peersIn } from './survey.ts'
import { TimedK3s } from './timed-k3s.ts'

/** What `createTimekeeping` needs. */
export interface TimekeepingInit {
  readonly components: Components
  readonly config: AgentConfig
  readonly root: string
  readonly view: () => NodeGlance
  readonly logger: Logger
}

/** The parts of the agent that agree on the time and make k3s follow it. */
export async function createTimekeeping({
  components,
  config,
  root,
  view,
  logger,
}: TimekeepingInit): Promise<{
  readonly clock: ClockController
  readonly k3s: TimedK3s
}> {
  const { wallClock: wall, self, distribution } = components
  const now = (): number => Math.round(components.time.now())
  const clock = new ClockController({
    wall,
    exchange: components.clocks,
    memory: await openTimeMemory(join(root, config.stateDirectory, 'clock.json')),
    // On another distribution the clock belongs to its administrator, and to whatever else runs there.
    maySet: config.setClock ?? isMachine(root),
    peers: () => peersIn(view().chain.newest?.plan, self),
    now,
    logger,
  })
  const wallMs = (): number => wall.nowMs()
  const planHash = (): string => view().chain.hash
  return {
    clock,
    k3s: new TimedK3s({ distribution, repair: components.dateRepair, clock, wallMs, planHash, now, logger }),
  }
}
