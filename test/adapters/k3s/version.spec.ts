// Proves that a k3s that is slow to say its version ends nothing: the driver goes on without it, and has it later.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { BinaryVersion } from '../../../src/adapters/k3s/version.ts'
import type { ProgramResult } from '../../../src/core/ports.ts'
import { MusterError } from '../../../src/errors/index.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const said = (stdout: string): ProgramResult => ({ exitCode: 0, stdout, stderr: '' })

it('is unknown after 20 s, then nobody waits for it any more, and it is known once k3s has answered', async () => {
  const answer = Promise.withResolvers<ProgramResult>()
  const exec = vi.fn(() => answer.promise)
  const version = new BinaryVersion('/bin/sh', exec)
  const first = version.read()
  // The file is looked at with real I/O.
  await vi.waitFor(() => expect(exec).toHaveBeenCalled())
  await vi.advanceTimersByTimeAsync(20_000)
  expect(await first).toBe('')
  expect(await version.read()).toBe('')
  answer.reject(new MusterError('ERR_TIMEOUT', { seconds: 60, detail: '`k3s`' }))
  exec.mockResolvedValue(said('k3s version v1.36.3+k3s1 (abcdef)'))
  await vi.waitFor(async () => expect(await version.read()).toBe('v1.36.3+k3s1'))
  expect(exec).toHaveBeenCalledTimes(2)
})

it('no k3s is one that is missing, or says something else; it is looked for again', async () => {
  expect(await new BinaryVersion('/nowhere/k3s', vi.fn()).read()).toBeUndefined()
  const exec = vi
    .fn()
    .mockRejectedValueOnce(new Error('no such program'))
    .mockResolvedValueOnce(said('hello'))
    .mockResolvedValue(said('k3s version v1.36.3+k3s1'))
  const version = new BinaryVersion('/bin/sh', exec)
  await expect(version.read(), 'a wrong path should be noticed').rejects.toThrow('no such program')
  expect(await version.read()).toBeUndefined()
  expect(await version.read()).toBe('v1.36.3+k3s1')
})
