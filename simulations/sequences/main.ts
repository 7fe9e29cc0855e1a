import { parseArgs } from 'node:util'
import { cases } from './cases.ts'
import { outcomes, seeded, seededWithShop, tours, toursWithShop } from './generate.ts'
import { pairs as overlapPairs, pairText, seededOverlap } from './overlaps/pairs.ts'
import { Player, report } from './player.ts'
import { runMutants } from './run-mutants.ts'
import type { Sequence } from './sequence.ts'

const usage = `Usage: npm run sequences -- [--workers N] WHAT

  --seeds N [--seed-start S]          sequences that are drawn from seeds
  --pairs                             every ordered pair of commands
  --outcomes [--only TEXT]            every command alone, racing, cut off, and on a full and a read-only disk
  --cases                             the sequences that once went wrong
  --mutants [--only NAME]             takes fixes out, and expects failures
  --days N                            a soak: daily releases, hourly backups and monthly upgrades
  --seed S | --tour N | --case NAME   one sequence, with all output and logs

With --shop, seeds and pairs have the commands for volumes and applications, and a pod that writes to volumes.
With --overlaps, each seed starts one command in a phase of another. Any ${overlapPairs.length} consecutive seeds have every such pair.`

/** A player grows by some megabytes with each sequence. A new one needs seconds to warm up. */
const sequencesPerPlayer = 200

function refuse(): never {
  console.error(usage)
  process.exit(2)
}

function readFlags() {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const
  const many = {
    seeds: text,
    'seed-start': text,
    pairs: flag,
    outcomes: flag,
    cases: flag,
    mutants: flag,
    only: text,
  }
  try {
    return parseArgs({
      options: {
        ...many,
        days: text,
        seed: text,
        tour: text,
        case: text,
        workers: text,
        shop: flag,
        overlaps: flag,
      },
    }).values
  } catch {
    return refuse()
  }
}

function positive(text = '1'): number {
  return /^[1-9]\d*$/.test(text) ? Number(text) : refuse()
}

function chosen(flags: ReturnType<typeof readFlags>): readonly Sequence[] {
  const [inTurn, pairs] = flags.shop === true ? [seededWithShop, toursWithShop] : [seeded, tours]
  const draw = flags.overlaps === true ? seededOverlap : inTurn
  const start = positive(flags['seed-start'])
  if (flags.seeds !== undefined)
    return Array.from({ length: positive(flags.seeds) }, (_, at) => draw(start + at))
  if (flags.seed !== undefined) return [draw(positive(flags.seed))]
  if (flags.days !== undefined)
    return [
      {
        name: `--days ${flags.days}`,
        seed: 1,
        nodes: 3,
        hasShop: true,
        steps: [],
        days: positive(flags.days),
      },
    ]
  if (flags.pairs === true) return pairs()
  if (flags.outcomes === true) return outcomes().filter(({ name }) => name.includes(flags.only ?? ''))
  if (flags.cases === true) return cases
  const names = [`--case ${flags.case}`, `--case '${flags.case}'`, `--tour ${flags.tour}`]
  return [
    [...cases, ...pairs(), ...outcomes()].find(({ name }) => names.some((end) => name.endsWith(end))) ??
      refuse(),
  ]
}

/** Returns the number of failures. */
async function run(sequences: readonly Sequence[], workers: number): Promise<number> {
  const queue = [...sequences]
  const sum = { sequences: 0, commands: 0, interrupted: 0, failures: 0, cpuSeconds: 0 }
  const [reached, succeeded] = [new Set<string>(), new Set<string>()]
  const playSome = async (): Promise<void> => {
    await using player = new Player()
    for (let count = 0; count < sequencesPerPlayer && queue.length > 0; count++) {
      const sequence = queue.shift()!
      const result = await player.play(sequence)
      const { story, violation, cpuSeconds } = result
      if (sequences.length === 1) console.log(`${story.join('\n')}\n`)
      if (violation !== undefined) console.log(report(result))
      const pair = sequence.overlap && pairText(sequence.overlap)
      if (pair && story.includes(`# ${pair}`)) reached.add(pair)
      if (pair && story.includes('# the second command succeeds')) succeeded.add(pair)
      sum.commands += story.filter((line) => /^m\d+\$/.test(line)).length
      sum.interrupted += story.filter((line) => line === 'the laptop closes').length
      sum.failures += Number(violation !== undefined)
      sum.cpuSeconds += cpuSeconds
      if (++sum.sequences % 100 === 0 || sum.sequences === sequences.length)
        console.log(
          `${sum.sequences} of ${sequences.length} sequences, ${sum.commands} commands (${sum.interrupted} interrupted), ${sum.failures} failures, ${sum.cpuSeconds.toFixed(1)} CPU-seconds`,
        )
    }
  }
  const work = async (): Promise<void> => {
    while (queue.length > 0) await playSome()
  }
  await Promise.all(Array.from({ length: workers }, work))
  if (sequences.every(({ overlap }) => overlap))
    console.log(
      `${reached.size} of ${overlapPairs.length} pairs of a command and a phase were reached. In ${succeeded.size}, the second command succeeded.`,
    )
  return sum.failures
}

const flags = readFlags()
const failures =
  flags.mutants === true ? await runMutants(flags.only) : await run(chosen(flags), positive(flags.workers))
process.exitCode = failures === 0 ? 0 : 1
