// What `muster lab dashboard --scenario FILE --seed N` runs. It prints the recording as lines of JSON.
import { errorText } from '../../src/errors/index.ts'
import { loadScenario } from '../scenarios/load.ts'
import { record } from './record.ts'

const [file = '', seed] = process.argv.slice(2)
try {
  const { frames, ...head } = record(loadScenario(file), Number(seed))
  for (const line of [head, ...frames]) process.stdout.write(`${JSON.stringify(line)}\n`)
} catch (error) {
  console.error(errorText(error))
  process.exitCode = 1
}
