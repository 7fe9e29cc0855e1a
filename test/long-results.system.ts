// Proves that `npm run test:long` skips a part only if it has passed on this very code.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Results } from '../scripts/ci/results.ts'
import { scratchDirectory } from '../src/system/disposable.ts'

const part = { name: 'lab-a', argv: ['a'], files: ['a.lab.ts'] }

it.each([
  ['b.lab.ts', true, true, 'passed in 7 s'],
  ['b.lab.ts', false, false, 'FAILED in 7 s'],
  ['a.lab.ts', true, false, 'passed in 7 s, on other code'],
  ['source.ts', true, false, 'passed in 7 s, on other code'],
])('after an edit of %s, the result %s counts: %s', (edited, outcome, counts, line) => {
  using top = scratchDirectory(join(tmpdir(), 'muster-results-'))
  execFileSync('git', ['init', '--quiet', top.path])
  writeFileSync(join(top.path, '.gitignore'), '.cache\n')
  new Results(top.path).save(part, outcome, 7)
  writeFileSync(join(top.path, edited), 'edited')
  const later = new Results(top.path)
  expect([later.hasPassed(part), later.describe(part).replace(/^lab-a +/, '')]).toEqual([counts, line])
})
