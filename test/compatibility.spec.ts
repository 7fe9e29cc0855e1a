// Proves that every command, flag, configuration key, API route, error code and export of 0.2.0 still exists.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { surfaceOf } from './support/surface.ts'

it('keeps everything that scripts for 0.2.0 can depend on', async () => {
  const released = readFileSync(new URL('fixtures/surface-0-2-0.txt', import.meta.url), 'utf8')
    .trimEnd()
    .split('\n')
  const today = new Set(await surfaceOf(fileURLToPath(new URL('..', import.meta.url))))
  expect(released.length).toBeGreaterThan(500)
  expect(released.filter((line) => !today.has(line))).toEqual([])
})
