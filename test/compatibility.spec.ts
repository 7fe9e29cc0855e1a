// Proves that every command, flag, configuration key, API route, error code and export of a release still exists, and from 0.3.0
// on also every field of the API and of the exported types, every metric with its labels, and every event and condition.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { surfaceOf } from './support/surface.ts'

const today = new Set(await surfaceOf(fileURLToPath(new URL('..', import.meta.url))))

it.each(['0.2.0', '0.3.0', '0.4.0'])('keeps everything that scripts for %s can depend on', (release) => {
  const file = new URL(`fixtures/surface-${release.replaceAll('.', '-')}.txt`, import.meta.url)
  const released = readFileSync(file, 'utf8').trimEnd().split('\n')
  expect(released.length).toBeGreaterThan(500)
  expect(released.filter((line) => !today.has(line))).toEqual([])
})
