// Builds the manual as a searchable site, and checks its links: `npm run manual [-- --out DIR]`.
import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { repository } from '../src/os/image/kit.ts'
import { buildManual, checkLinks } from './manual/site.ts'

const { out } = parseArgs({ options: { out: { type: 'string' } } }).values
// mdBook empties its output.
if (out !== undefined && existsSync(out) && readdirSync(out).length > 0) {
  console.error(`${out} is not empty: remove it, or choose another --out`)
  process.exit(2)
}
const output = resolve(out ?? join(repository, '.cache/manual'))
await buildManual(output)
await checkLinks(output)
console.log(join(output, 'index.html'))
