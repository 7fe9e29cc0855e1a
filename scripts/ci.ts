// `.ci/run [PART…]`, `npm run test:release -- [PART…]` and `npm run test:area -- [AREA|PART…] [--since COMMIT]`. A part may
// be a pattern, such as 'lab-*'. `--list` runs nothing, and `--k3s PATH` runs the labs once more with a real k3s.
import { parseArgs } from 'node:util'
import { messageOf } from '../src/errors/index.ts'
import { areas } from '../test/areas.ts'
import { changedSince, concernedBy, partsOfArea } from './ci/concerns.ts'
import { ciParts, named, type Part, realK3sParts, releaseParts, slowParts } from './ci/parts.ts'
import { runParts } from './ci/run.ts'

/** The chosen parts, each with the reasons for which it was chosen. */
type Choice = ReadonlyMap<Part, readonly string[]>

const ciDeadlineSeconds = 5_280
const slowDeadlineSeconds = 172_800

try {
  process.exitCode = (await main()) ? 0 : 1
} catch (error) {
  console.error(messageOf(error))
  process.exitCode = 2
}

async function main(): Promise<boolean> {
  const { values, positionals } = parseArgs({
    options: { list: { type: 'boolean' }, since: { type: 'string' }, k3s: { type: 'string' } },
    allowPositionals: true,
  })
  const [tier, ...wanted] = positionals
  if (tier === 'area' && wanted.length === 0 && values.since === undefined) {
    for (const [name, { parts }] of Object.entries(areas)) console.log(name.padEnd(18) + parts.join(' '))
    console.log('\nName areas or parts, or pass --since COMMIT. test/areas.ts has the paths of each area.')
    return true
  }
  if (tier !== 'area' && values.since !== undefined) throw new Error('only `npm run test:area` takes --since')
  const choice =
    tier === 'area' ? byArea(wanted, values.since) : byName(tier === 'ci' ? ciParts : releaseParts, wanted)
  const chosen = [...choice.keys()]
  const parts = [...chosen, ...(values.k3s === undefined ? [] : realK3sParts(chosen, values.k3s))]
  for (const part of parts)
    console.log(`${part.name.padEnd(24)}${reasonsText(choice.get(part) ?? [])}`.trimEnd())
  if (parts.length === 0) console.log('This change concerns no slow test. `.ci/run` covers it.')
  if (parts.length === 0 || values.list === true) return true
  return runParts(parts, tier === 'ci' ? ciDeadlineSeconds : slowDeadlineSeconds)
}

function byName(parts: readonly Part[], wanted: readonly string[]): Choice {
  const unknown = wanted.filter((pattern) => named(parts, [pattern]).length === 0)
  if (unknown.length > 0)
    throw new Error(
      `no such part: ${unknown.join(', ')}; there are: ${parts.map(({ name }) => name).join(', ')}`,
    )
  return new Map((wanted.length === 0 ? parts : named(parts, wanted)).map((part) => [part, []]))
}

function byArea(wanted: readonly string[], since: string | undefined): Choice {
  const partsOf = (word: string): readonly Part[] =>
    Object.hasOwn(areas, word) ? partsOfArea(word) : named(slowParts, [word])
  const unknown = wanted.filter((word) => partsOf(word).length === 0)
  if (unknown.length > 0)
    throw new Error(`no such area or part: ${unknown.join(', ')}; \`npm run test:area\` lists them`)
  const concerned = concernedBy(since === undefined ? [] : changedSince(since))
  const reasonsOf = (part: Part): readonly string[] => [
    ...new Set([...wanted.filter((word) => partsOf(word).includes(part)), ...(concerned.get(part) ?? [])]),
  ]
  return new Map(
    slowParts.map((part) => [part, reasonsOf(part)] as const).filter(([, why]) => why.length > 0),
  )
}

function reasonsText(reasons: readonly string[]): string {
  return reasons.slice(0, 4).join(', ') + (reasons.length > 4 ? ` and ${reasons.length - 4} more` : '')
}
