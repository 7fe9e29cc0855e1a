// Adds this Node's bytecode to a file of parts, without running them: `node --random-seed=1 precompile.ts FILE`.
// With the seed, the same parts give the same bytes.
import { readFileSync, writeFileSync } from 'node:fs'
import { setFlagsFromString } from 'node:v8'
import { Script } from 'node:vm'
import { encodeParts, openParts, type Part } from './parts-file.ts'

const [file = ''] = process.argv.slice(2)
const bytes = readFileSync(file)
const parts = openParts((offset, length) => bytes.subarray(offset, offset + length))
writeFileSync(file, encodeParts(new Map(parts.names.map((name) => [name, compiled(name)]))))

function compiled(name: string): Part {
  const { source } = parts.get(name)
  // Also the functions, which V8 would leave for their first call. The result is marked with the default flags.
  setFlagsFromString('--no-lazy')
  const script = new Script(source, { filename: `muster/${name}` })
  setFlagsFromString('--lazy')
  return { source, code: script.createCachedData() }
}
