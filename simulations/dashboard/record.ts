import type { Recording } from '../../src/dashboard/simulation.ts'
import { outdated } from '../../src/site-view/view.ts'
import { simulate } from '../run/simulate.ts'
import type { Scenario, ScenarioEvent } from '../scenarios/schema.ts'
import { kindsOf, spanMs } from '../scenarios/syntax.ts'
import { scenarioPlan } from '../scenarios/to-plan.ts'
import type { World } from '../world/world.ts'
import { Camera } from './camera.ts'

/** Runs a scenario once, and records what a dashboard on its first running machine would show. */
export function record(scenario: Scenario, seed: number, framesMax = 300): Recording {
  const plan = scenarioPlan(scenario, seed)
  const camera = new Camera()
  const frames: Recording['frames'][number][] = []
  const secondsPerFrame = Math.ceil(plan.horizonMs / framesMax / 1_000)
  let seconds = 0
  const at = (world: World): void => {
    camera.observe(world)
    if (++seconds % secondsPerFrame !== 0) return
    const last = frames.at(-1)?.view
    const view = camera.viewOf(world) ?? (last && { ...outdated(last), headline: 'No machine is running' })
    if (view !== undefined) frames.push({ atMs: world.timeline.now, view })
  }
  const { violations } = simulate(plan, { look: { everyMs: 1_000, at } }).result
  const marks = [
    ...(scenario.timeline ?? []).flatMap(marksOf),
    ...violations.map(({ at: atMs, invariant, text }) => ({
      atMs,
      text: `${invariant} was broken: ${text}`,
    })),
  ]
  const joined = [...Map.groupBy(marks, ({ atMs }) => atMs)].map(([atMs, same]) => ({
    atMs,
    text: same.map(({ text }) => text).join('; '),
  }))
  return { name: scenario.name, frames, marks: joined.toSorted((a, b) => a.atMs - b.atMs) }
}

function marksOf(event: ScenarioEvent): Recording['marks'] {
  const text = kindsOf(event)
    .map((kind) => `${kind.replace('_', ' ')} ${event[kind]}`)
    .join()
  const atMs = spanMs(event.at)
  return [
    { atMs, text },
    ...(event.for === undefined ? [] : [{ atMs: atMs + spanMs(event.for), text: `end of ${text}` }]),
  ]
}
