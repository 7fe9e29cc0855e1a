// Proves that every test belongs to a tier that can run it, and that the table of areas is complete.
import { globSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { concernedBy, inputsOf, partsOfArea } from '../scripts/ci/concerns.ts'
import { ciParts, named, slowParts } from '../scripts/ci/parts.ts'
import { failuresIn, inShort } from '../scripts/ci/report.ts'
import { schedule } from '../scripts/ci/schedule.ts'
import { areas } from './areas.ts'
import { findProgram } from './support/tools.ts'

const read = (file: string): string => readFileSync(file, 'utf8')
const filesWith = (glob: string, pattern: RegExp): string[] =>
  globSync(glob).filter((file) => pattern.test(read(file)))

/** A glob without its braces, so that a file that was renamed is missed even among others that exist. */
function alternativesOf(glob: string): readonly string[] {
  const [group, choices] = /\{([^{}]*)\}/.exec(glob) ?? []
  return choices?.split(',').flatMap((choice) => alternativesOf(glob.replace(group!, choice))) ?? [glob]
}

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

it('runs every test file in CI or for an area', () => {
  const run = new Set(
    [...ciParts, ...Object.keys(areas).flatMap(partsOfArea)].flatMap(({ files = [] }) => files),
  )
  const all = filesWith('{test,simulations}/**/*.ts', /^(it|test|describe)[.(]/m)
  const slow = globSync('{test,simulations}/**/*.{lab,vm}.ts')
  expect([...all, ...slow].filter((file) => !run.has(file))).toEqual([])
})

describe('the areas', () => {
  const files = globSync('src/**', { withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative('.', join(parentPath, name)))
  const namesFor = (...paths: readonly string[]): string[] =>
    [...concernedBy(paths).keys()].map(({ name }) => name)

  it('cover every file of the product', () => {
    const product = files.filter((file) => !file.endsWith('.md'))
    const covered = new Set(globSync(Object.values(areas).flatMap(({ paths }) => paths)))
    expect(product.filter((file) => !covered.has(file))).toEqual([])
  })

  it('name only paths and parts that exist', () => {
    const all = Object.values(areas)
    expect(
      all.flatMap(({ paths }) => paths.flatMap(alternativesOf)).filter((glob) => globSync(glob).length === 0),
    ).toEqual([])
    expect(all.flatMap(({ parts }) => parts).filter((name) => named(slowParts, [name]).length === 0)).toEqual(
      [],
    )
  })

  it('leave no slow part out, and share no name with one', () => {
    const covered = new Set(Object.keys(areas).flatMap(partsOfArea))
    expect(slowParts.filter((part) => !covered.has(part)).map(({ name }) => name)).toEqual([])
    expect(named(slowParts, Object.keys(areas))).toEqual([])
  })

  it('make a page concern exactly the tests that execute it', () => {
    expect(namesFor('docs/guides/recovery.md')).toEqual(['lab-second-year', 'lab-disasters'])
    expect(namesFor('docs/guides/troubleshooting.md', 'CHANGELOG.md', 'docs/README.md')).toEqual([])
  })

  it('see every page that a slow test reads, since its path is written out', () => {
    const steps = new Set(
      slowParts.flatMap((part) => [...inputsOf(part)]).filter((file) => file.endsWith('.ts')),
    )
    expect([...steps].filter((file) => /\$\{[^}]*\}\.md`/.test(read(file)))).toEqual([])
  })

  it("make a feature's file concern its labs, and a step concern the labs that play it", () => {
    expect(namesFor('src/agent/features/volumes/protection/driver.ts')).toEqual([
      'lab-volumes',
      'lab-large-volume',
    ])
    expect(namesFor('test/lab/fixtures/stolen-disk.ts')).toEqual(['lab-disasters', 'lab-revocations'])
  })
})

it('keeps the parts that run side by side within the cores', async () => {
  const jobs = [1.5, 1, 0, 0, 0.4, 0.4, 0.4, 0.4, 0.4, 0.4, 3].map((cores) => ({ cores }))
  const running = new Set<(typeof jobs)[number]>()
  const seen: string[] = []
  await schedule(jobs, 2, async (job) => {
    seen.push([...running.add(job)].map(({ cores }) => cores).join(' '))
    await setImmediate()
    running.delete(job)
  })
  expect(seen).toHaveLength(jobs.length)
  expect(seen[2]).toBe('1.5 0 0.4')
  for (const cores of seen.map((text) => text.split(' ').map(Number))) {
    const busy = cores.filter(Boolean)
    expect(cores.length - busy.length).toBeLessThanOrEqual(1)
    expect(busy.length === 1 || busy.reduce((sum, each) => sum + each, 0) < 2.001, `${cores}`).toBe(true)
  }
})

it('counts a skipped test as failed, but names the cause first', () => {
  const failuresWith = (status: string): string[] => {
    const assertionResults = [{ fullName: 'a step', status, failureMessages: [] }]
    const testResults = [{ name: 'a.lab.ts', status: 'passed', message: '', assertionResults }]
    return failuresIn({ numPassedTests: 1, testResults }, '')
  }
  expect(failuresWith('passed')).toEqual([])
  expect(failuresWith('skipped')).toEqual([expect.stringContaining('did not run')])
  expect(inShort([...failuresWith('skipped'), 'the cause'])).toBe('the cause')
})
