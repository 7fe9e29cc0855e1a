// Proves that the access rules of the API are read only every fifteen seconds, but that a change is seen at once.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { ApiFirewall } from '../../../src/adapters/k3s/firewall.ts'
import { accessKeyOf } from '../../../src/core/k3s/files.ts'
import type { RunProgram } from '../../../src/core/ports.ts'

const all = { allow: 'all', barred: [] } as const
const team = { allow: ['10.144.0.1'], barred: [] }

let rule = ''
let reads = 0
/** What happens while a rule is read. */
let meanwhile = async (): Promise<void> => undefined

const exec: RunProgram = async (_argv, options = {}) => {
  const script = options.input ?? ''
  let stdout = ''
  if (script === '') {
    reads += 1
    stdout = rule
    await meanwhile()
  } else rule = script
  return { exitCode: 0, stdout, stderr: '' }
}

const watch = { keep: async () => undefined, end: async () => undefined }

beforeEach(() => {
  rule = ''
  reads = 0
  meanwhile = async () => undefined
  vi.useFakeTimers({ toFake: ['performance'] })
})
afterEach(() => {
  vi.useRealTimers()
})

it('is read once in fifteen seconds, and anew after it was set', async () => {
  const apiFirewall = new ApiFirewall({ exec, from: undefined, watch })
  expect(await apiFirewall.read()).toBe('')
  await apiFirewall.set(all)
  expect(await apiFirewall.read()).toBe(accessKeyOf(all))
  expect(await apiFirewall.read()).toBe(accessKeyOf(all))
  expect(reads).toBe(2)
  // Somebody flushed the firewall.
  rule = ''
  vi.advanceTimersByTime(14_000)
  expect(await apiFirewall.read()).toBe(accessKeyOf(all))
  vi.advanceTimersByTime(1_000)
  expect(await apiFirewall.read()).toBe('')
})

it('does not remember what was read while it was set', async () => {
  const apiFirewall = new ApiFirewall({ exec, from: undefined, watch })
  meanwhile = async () => {
    meanwhile = async () => undefined
    await apiFirewall.set(team)
  }
  expect(await apiFirewall.read()).toBe('')
  expect(await apiFirewall.read()).toBe(accessKeyOf(team))
})
