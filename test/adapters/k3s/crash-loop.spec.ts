// Proves when a k3s that ends again and again counts as a crash loop, from the states of its unit.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { CrashLoop, isCrashLoop } from '../../../src/adapters/k3s/crash-loop.ts'

let directory = ''
let loop: CrashLoop
let nowMs = 0

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-starts-'))
  nowMs = 0
  loop = new CrashLoop(join(directory, 'starts'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

const observe = (pid: number | undefined, restarts: number, ready = false): Promise<number> => {
  nowMs += 5_000
  return loop.observe({ name: 'k3s', state: 'running', detail: '', pid, restarts }, ready, nowMs)
}

it('counts restarts by the service manager, also those that were not seen', async () => {
  expect([
    await observe(undefined, 0),
    await observe(1, 0),
    await observe(2, 1),
    await observe(undefined, 1),
  ]).toEqual([...[0, 1, 2, 2]])
  expect(await observe(9, 25)).toBe(26)
  expect([3, 4].map(isCrashLoop)).toEqual([false, true])
})

it('counts starts of a unit that is made anew each time, as muster does it', async () => {
  const starts = []
  for (const pid of [undefined, 1, undefined, 2, 3, 4]) starts.push(await observe(pid, 0))
  expect(starts).toEqual([0, 1, 1, 2, 3, 4])
})

it('counts on after a power cut, which is no crash, and does not take the k3s that runs for a new one', async () => {
  await observe(undefined, 0)
  for (const pid of [1, 2]) await observe(pid, 0)
  loop = new CrashLoop(join(directory, 'starts'))
  expect(await observe(undefined, 0)).toBe(2)
  expect(await observe(1, 0)).toBe(2)
  expect(await observe(2, 0)).toBe(3)
  loop = new CrashLoop(join(directory, 'starts'))
  expect(await observe(1, 0)).toBe(3)
})

it('begins anew only after k3s was ready for a while, and not because of a short moment', async () => {
  await observe(undefined, 0)
  for (const pid of [1, 2, 3]) for (const ready of [false, true, true]) await observe(pid, 0, ready)
  expect(await observe(4, 0)).toBe(4)
  expect(await observe(4, 0, true)).toBe(4)
  nowMs += 60_000
  expect(await observe(4, 0, true)).toBe(0)
  expect(await observe(5, 0)).toBe(1)
})
