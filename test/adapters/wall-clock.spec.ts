// Proves that only an agent that has a machine to itself can set its clock. No test here runs a real `date`.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, expect, it, vi } from 'vitest'
import { createWallClock } from '../../src/adapters/wall-clock.ts'
import type { RunProgram } from '../../src/core/ports.ts'

const root = mkdtempSync(join(tmpdir(), 'muster-clock-'))
const exec = vi.fn<RunProgram>(async () => ({ exitCode: 1, stdout: '', stderr: 'Operation not permitted\n' }))
afterEach(() => {
  exec.mockClear()
  vi.unstubAllEnvs()
})
afterAll(() => rmSync(root, { recursive: true }))

it.each([
  ['a root prefix', root, 'systemd'],
  ['process services', '', 'process'],
  ['both', root, 'process'],
] as const)('with %s, the program that sets the clock is never run', async (_, prefix, services) => {
  const clock = createWallClock({ root: prefix, services, exec })
  await expect(clock.set(Date.now())).rejects.toThrow('shares its clock')
  expect(exec).not.toHaveBeenCalled()
})

it('a host under libfaketime changes only its offset file', async () => {
  const path = join(root, 'etc/faketimerc')
  mkdirSync(join(root, 'etc'))
  writeFileSync(path, '-100\n')
  vi.stubEnv('FAKETIME_TIMESTAMP_FILE', path)
  await createWallClock({ root, services: 'process', exec }).set(Date.now() + 3_000)
  expect(readFileSync(path, 'utf8')).toBe('-97\n')
  expect(exec).not.toHaveBeenCalled()
})

it('a machine sets its clock through the program that it is given, and reports a refusal', async () => {
  const clock = createWallClock({ root: '', services: 'systemd', exec })
  await expect(clock.set(1_800_000_000_400)).rejects.toThrow('Operation not permitted')
  expect(exec.mock.calls).toEqual([[['date', '-u', '-s', '@1800000000']]])
})
