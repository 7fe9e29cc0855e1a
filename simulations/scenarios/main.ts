import { parseArgs } from 'node:util'
import { errorText, MusterError } from '../../src/errors/index.ts'
import { runScenarioInLab } from './lab.ts'
import { formatReport, runScenario } from './run.ts'
import type { ScenarioOptions, ScenarioReport } from './run.ts'
import { scenarioJsonSchema } from './schema.ts'

const help = `npm exec -- node simulations/scenarios/main.ts [--lab [--stretch F]] [--seeds N] [--seed-start S] FILE...
npm exec -- node simulations/scenarios/main.ts --schema     prints the JSON Schema of scenario files

Runs scenario files in the simulator, or with --lab once with real agents. On a slow machine, --stretch 3 makes every
time of the files three times as long. Ctrl-C ends a run early; the simulator says what was seen so far. Exit code 0: all
expectations hold; 1: one does not; 2: the options are wrong; 4: a file cannot be run.
`

const { values, positionals } = readArguments()
let stopped = false
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(name, () => (stopped = true))
const stop = (): boolean => stopped
const options: ScenarioOptions = {
  seedStart: Number(values['seed-start']),
  ...(values.seeds === undefined ? {} : { seeds: Number(values.seeds) }),
  stop,
}

const stretch = Number(values.stretch)

if (values.schema) process.stdout.write(scenarioJsonSchema())
else if (values.help) process.stdout.write(help)
else if (positionals.length === 0) endWith('name a scenario file')
else if (!(stretch >= 1 && stretch <= 100)) endWith('--stretch must be a number from 1 to 100')
try {
  for (const path of positionals) {
    const report = await run(path)
    process.stdout.write(formatReport(report))
    if (!report.passed) process.exitCode = 1
  }
} catch (error) {
  console.error(errorText(error))
  process.exitCode = error instanceof MusterError ? error.exitCode : 1
}

async function run(path: string): Promise<ScenarioReport> {
  return values.lab
    ? runScenarioInLab(path, { stretch, stop, say: (line) => console.error(line) })
    : runScenario(path, options)
}

function readArguments() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        lab: { type: 'boolean', default: false },
        stretch: { type: 'string', default: '1' },
        schema: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
        seeds: { type: 'string' },
        'seed-start': { type: 'string', default: '1' },
      },
    })
  } catch (error) {
    return endWith(errorText(error))
  }
}

function endWith(why: string): never {
  console.error(`${why}\n\n${help}`)
  process.exit(2)
}
