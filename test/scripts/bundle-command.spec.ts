import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { build } from 'rolldown'
import { expect, it } from 'vitest'
import { bundleCommand, commandSource } from '../../scripts/bundle-command.ts'
import { leanStart } from '../../scripts/lean-bundle.ts'
import { openParts, partsFileOf } from '../../scripts/program/parts-file.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { bundled } from '../support/bundled.ts'

/** A program that loads its second part when its input ends. */
async function install(directory: string, version: string): Promise<string> {
  const main = `console.error('up'); process.stdin.resume().on('end', () => import('./late.ts'))`
  writeFileSync(join(directory, 'main.ts'), main)
  writeFileSync(join(directory, 'late.ts'), `console.log('${version}')`)
  await bundleCommand(join(directory, 'muster.js'), [], { entry: join(directory, 'main.ts') })
  return join(directory, 'muster.js')
}

const run = (...words: string[]): string =>
  execFileSync(process.execPath, words, { input: '', encoding: 'utf8', stdio: 'pipe' })

it('a running program loads its own parts after an upgrade', async () => {
  using directory = scratchDirectory(join(tmpdir(), 'muster-parts-'))
  const running = spawn(process.execPath, [await install(directory.path, 'old')])
  await once(running.stderr, 'data')
  const program = await install(directory.path, 'new')
  running.stdin.end()
  expect([await text(running.stdout), run(program)]).toEqual(['old\n', 'new\n'])
})

it('runs the bytecode, but the source under another Node or other flags', async () => {
  using directory = scratchDirectory(join(tmpdir(), 'muster-parts-'))
  const program = await install(directory.path, 'bytecode')
  const file = partsFileOf(program)
  const edit = (from: string, to: string): void =>
    writeFileSync(file, readFileSync(file, 'latin1').replace(from, to), 'latin1')
  edit('bytecode', 'the text')
  expect(run(program)).toBe('bytecode\n')
  expect(run('--optimize-for-size', program)).toBe('the text\n')
  edit('"v', '"w')
  expect(run(program)).toBe('the text\n')
})

it('fails to bundle the command if a patch finds no file', async () => {
  const input = join(import.meta.dirname, '../../src/version.ts')
  await expect(build({ input, plugins: [leanStart({ isCommand: true })], write: false })).rejects.toThrow(
    /no file to patch at .*length-prefixed-decoder/,
  )
})

it("the command's parts never require each other in a cycle, so they load in any order", () => {
  const bytes = readFileSync(partsFileOf(bundled(commandSource)))
  const parts = openParts((offset, length) => bytes.subarray(offset, offset + length))
  // `import()` becomes `=>require(…)`, perhaps inside a conversion.
  const eager = /(?<!=>(?:[\w$.]+\()?)require\(["`]\.\/([^"`]+)/g
  const needs = new Map(
    parts.names.map((name) => [name, [...parts.get(name).source.matchAll(eager)].map((found) => found[1]!)]),
  )
  expect([...needs.values()].flat().length).toBeGreaterThan(needs.size)
  for (let before = 0; before !== needs.size;) {
    before = needs.size
    for (const [name, others] of needs) if (!others.some((other) => needs.has(other))) needs.delete(name)
  }
  expect([...needs.keys()]).toEqual([])
}, 120_000)
