// Proves that every test belongs to a tier that can run it, and that every feature has a step in CI.
import { globSync, readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { ciStages, longParts } from '../scripts/ci/parts.ts'
import { failuresIn, inShort } from '../scripts/ci/report.ts'
import { features } from './features.ts'
import { findProgram } from './support/tools.ts'

const read = (file: string): string => readFileSync(file, 'utf8')
const filesWith = (glob: string, pattern: RegExp): string[] =>
  globSync(glob).filter((file) => pattern.test(read(file)))
const inCi = ciStages.flat(2).flatMap(({ files = [] }) => files)

it('runs without the tools of this machine', () => {
  expect(['apt-get', 'git', 'ip', 'mount', 'openssl'].filter(findProgram)).toEqual([])
})

it('skips nothing: a test that needs root or a tool belongs in a *.system.ts file', () => {
  expect(filesWith('{test,simulations}/**/*.spec.ts', /\b(skip|skipIf|runIf)[(.]/)).toEqual([])
})

it('reads the time factor in one module, and stretches no sleep by it', () => {
  const sources = '{*.ts,{src,test,simulations,scripts}/**/*.ts}'
  expect(filesWith(sources, /process\.env\['MUSTER_TEST_TIME_FACTOR'\](?! \?\?=)/)).toEqual([
    'test/support/time-factor.ts',
  ])
  expect(filesWith(sources, /\b(sleep|setTimeout)\(.*timeFactor/)).toEqual([])
})

it('runs every test file in CI or in `npm run test:long`', () => {
  const run = new Set([...inCi, ...longParts.flatMap(({ files = [] }) => files)])
  const all = filesWith('{test,simulations}/**/*.ts', /^(it|test|describe)[.(]/m)
  expect(all.filter((file) => !run.has(file))).toEqual([])
})

it('gives each long part a name of its own, under which its result is kept', () => {
  const names = longParts.map(({ name }) => name)
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([])
})

it.each(Object.entries(features))('has a step for %s in CI', (_, [file, title]) => {
  expect(inCi).toContain(file)
  // A large scenario has its steps in a folder of its name.
  const sources = [file, ...globSync(file.replace(/\.\w+\.ts$/, '/*.ts'))]
  expect(
    sources.some((source) => read(source).includes(title)),
    `"${title}" in ${file}`,
  ).toBe(true)
})

it('fails CI if the step of a feature is skipped or absent', () => {
  const [file, title] = features['witness']!
  const failuresWith = (fullName: string, status: string): string[] => {
    const assertionResults = [{ fullName, status, failureMessages: [] }]
    const testResults = [{ name: `/muster/${file}`, status: 'passed', message: '', assertionResults }]
    return failuresIn({ numPassedTests: 1, testResults }, '', [file])
  }
  const untested = expect.stringMatching(/^witness: no test/)
  expect(failuresWith(title, 'passed')).toEqual([])
  expect(failuresWith('another step', 'passed')).toEqual([untested])
  expect(failuresWith(title, 'skipped')).toEqual([expect.stringContaining('did not run'), untested])
  expect(inShort([...failuresWith(title, 'skipped'), 'the cause'])).toBe('the cause')
})
