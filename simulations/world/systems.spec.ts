// Proves that simulated machines restart into an image one after the other, and fall back from a bad one.
import { expect, test } from 'vitest'
import { generatePlan } from '../plan/generate.ts'
import type { Fault } from '../plan/plan.ts'
import type { ImageViolation } from './systems.ts'
import { World } from './world.ts'

const good = '01'.repeat(32)

/** What happens to the machines of a calm site when an image is rolled out, in order. */
function rolledOut(flaw?: ImageViolation): { readonly world: World; readonly story: readonly string[] } {
  const flaws = flaw === undefined ? [] : [0, 1, 2, 3, 4].map((node) => ({ node, how: flaw }))
  const order: Fault = { kind: 'roll-out', at: 50_000, node: 0, how: 'image', image: 1, flaws }
  const plan = { ...generatePlan({ seed: 1, nodes: 5, faults: 'clean' }), faults: [order] }
  const story: string[] = []
  const world = new World(plan, [{ system: ({ what }) => void story.push(what) }])
  while (world.timeline.step(300_000));
  return { world, story }
}

test('a good image comes to all machines', () => {
  const { world, story } = rolledOut()
  expect(story).toEqual(Array.from({ length: 5 }, () => ['restarts', 'goes down', 'proves itself']).flat())
  expect(world.machines.map(({ index }) => world.systems.diskOf(index).proven.image)).toEqual(
    Array(5).fill(good),
  )
})

test.each<[ImageViolation, readonly string[]]>([
  ['breaks k3s', ['restarts', 'goes down', 'falls back']],
  ['hangs', ['restarts', 'goes down', 'hangs', 'falls back']],
  ['does not fit', []],
])('an image that %s stays on one machine at most', (flaw, expected) => {
  const { world, story } = rolledOut(flaw)
  expect(story).toEqual(expected)
  expect(
    world.machines.every(({ index, isOn }) => isOn && world.systems.diskOf(index).proven.image === ''),
  ).toBe(true)
})
