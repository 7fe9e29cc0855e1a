// Proves on real files that a node's events stay within their bound, and survive a torn write and a full disk.
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { fileBytesMax, fileEntriesMax, Journal } from '../../../src/agent/features/events/journal.ts'
import { virtualId } from '../../support/virtual-cluster.ts'

let directory: string
let failures: string[]
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-events-'))
  failures = []
})
afterEach(() => rmSync(directory, { recursive: true }))

const open = (self = virtualId(0)): Promise<Journal> =>
  Journal.open({ directory, self, onFailure: (detail) => void failures.push(detail) })
const textsOf = ({ entries }: Journal): readonly string[] => entries.map(({ text }) => text)

function add(journal: Journal, ...texts: string[]): Promise<void> {
  const entry = {
    run: 'a'.repeat(12),
    at: 1,
    timeMs: 1,
    generation: 0,
    code: 'NodeReady',
    subject: '',
    fields: {},
    key: '',
    base: -2,
  }
  for (const text of texts) journal.add({ ...entry, text })
  return journal.flush()
}

it.each([1, 600])('keeps the newest events of %i characters within the bound', async (length) => {
  const journal = await open()
  for (let batch = 0; batch < 11; batch++)
    await add(journal, ...Array.from({ length: 200 }, () => 'x'.repeat(length)))
  const sizes = readdirSync(directory).map((name) => statSync(join(directory, name)).size)
  expect(sizes).toHaveLength(2)
  expect(Math.max(...sizes)).toBeLessThan(fileBytesMax + 4_096)
  const { entries } = await open()
  expect(entries.at(-1)?.sequence).toBe(2_200)
  expect(entries.length).toBe(2_200 - entries[0]!.sequence + 1)
  expect(entries.length).toBeGreaterThan(300)
  expect(Math.max(entries.length, journal.entries.length)).toBeLessThanOrEqual(2 * fileEntriesMax)
})

it('loses only the torn line, wherever a power cut ends the file', async () => {
  await add(await open(), 'one', 'two')
  const path = join(directory, 'events.log')
  const whole = readFileSync(path)
  for (let length = whole.indexOf('{', whole.indexOf('\n', 1)); length < whole.length - 1; length += 23) {
    writeFileSync(path, Buffer.concat([whole.subarray(0, length), Buffer.alloc(length % 2)]))
    await add(await open(), 'three')
    expect(textsOf(await open())).toEqual(['one', 'three'])
  }
})

it('keeps events in memory on a full disk, says so once, and writes them when there is room', async () => {
  const journal = await open()
  symlinkSync('/dev/full', join(directory, 'events.log'))
  await add(journal, 'one')
  await add(journal, 'two')
  expect([textsOf(journal), failures]).toEqual([['one', 'two'], [expect.stringMatching(/no space/i)]])
  rmSync(join(directory, 'events.log'))
  await add(journal, 'three')
  expect(textsOf(await open())).toEqual(['one', 'two', 'three'])
})

it('does not pass off the events of an earlier identity as its own', async () => {
  await add(await open(), 'one')
  expect(textsOf(await open(virtualId(1)))).toEqual([])
})
