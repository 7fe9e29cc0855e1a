import { afterAll, describe, expect, test } from 'vitest'
import { commands } from '../../src/cli/commands.ts'
import { commandsOfPage } from '../../test/support/page-commands.ts'
import { sample } from '../../test/support/sample.ts'
import { mutatedSources } from '../mutants/apply.ts'
import { cases } from './cases.ts'
import { outcomes, tours, toursWithShop } from './generate.ts'
import { mutants } from './mutants.ts'
import { commandNames, commandOperations, leftOut, shopOperations } from './operations/names.ts'
import { pairs as overlaps, pairText, seededOverlap } from './overlaps/pairs.ts'
import { Player, report } from './player.ts'

test('every command is in the sequences, or is left out for a reason', () => {
  const names = commands.map(({ path, aliases = [] }) => [path, ...aliases].map((words) => words.join(' ')))
  const listed = [
    ...[...commandOperations, ...shopOperations]
      .map((name) => name.split(',')[0]!)
      .map((name) => commandNames[name] ?? name),
    ...Object.values(leftOut).flatMap((list) => list.split(/,\s+/)),
  ]
  const matches = (entry: string, spellings: readonly string[]): boolean =>
    spellings.some((name) => new RegExp(`^${entry.replace('*', '.*')}$`).test(name))
  expect(names.filter((name) => !listed.some((entry) => matches(entry, name)))).toEqual([])
  expect(listed.filter((entry) => !names.some((name) => matches(entry, name)))).toEqual([])
})

test('the tours have every ordered pair of commands, except `heal` with the shop', () => {
  const pairs = [...tours(), ...toursWithShop()].flatMap(({ steps }) =>
    steps.slice(1).map(({ run }, at) => `${steps[at]!.run}; ${run}`),
  )
  expect(new Set(pairs).size).toBe(
    (commandOperations.length + shopOperations.length) ** 2 - 2 * shopOperations.length,
  )
})

test('consecutive seeds start every command in every phase', () => {
  const drawn = overlaps.map((_, at) => pairText(seededOverlap(5_000 + at).overlap!))
  expect(new Set(drawn).size).toBe(overlaps.length)
})

test('the sequences follow every command of the page on keys', () => {
  const sections = new Set(
    cases.flatMap(({ steps }) => steps.flatMap(({ choices }) => choices?.['section'] ?? [])),
  )
  // test/lab/second-year.lab.ts follows this one, which needs Git and real pods.
  sections.add('A laptop is stolen')
  const followed = [...sections].flatMap((section) => commandsOfPage('docs/guides/keys.md', String(section)))
  expect(followed).toHaveLength(commandsOfPage('docs/guides/keys.md').length)
})

test.each(mutants)('the seeded bug $name fits the source, and has its sequence', ({ name, edits }) => {
  expect(mutatedSources(edits).size).toBeGreaterThan(0)
  expect(cases.map((each) => each.name)).toContain(`--case ${name}`)
})

describe('the site is as its owner believes', () => {
  let started: Player | undefined
  const player = (): Player => (started ??= new Player())
  afterAll(() => started?.[Symbol.asyncDispose]())

  test('a sequence goes the same way in a new process and in a used one', async () => {
    const sequence = cases.find(({ name }) => name.includes('heal'))!
    const { story } = await player().play(sequence)
    expect((await player().play(sequence)).story).toEqual(story)
  })

  // `npm run sequences -- --outcomes` has all of them.
  const hindered = outcomes().filter(({ name }) => /'(ban: racing|spec set: (cut|read))/.test(name))
  test.each([...sample(cases, 3), ...hindered].map((each) => [each.name, each] as const))(
    '%s',
    async (_, sequence) => {
      const result = await player().play(sequence)
      expect(result.violation && report(result)).toBeUndefined()
    },
  )
})
