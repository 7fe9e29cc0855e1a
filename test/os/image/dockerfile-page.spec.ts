// Proves that the page from a Dockerfile to a site can be executed: every block is a named step, and valid shell.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { stepsOfPage } from '../../vm/support/containers.ts'

it('every code block is a step with its own name, in valid shell', () => {
  const page = readFileSync(new URL('../../../docs/guides/dockerfile.md', import.meta.url), 'utf8')
  const steps = stepsOfPage('guides/dockerfile.md')
  expect(steps.size).toBe(page.match(/^```sh$/gm)?.length)
  const { status, stderr } = spawnSync('sh', ['-n'], {
    input: [...steps.values()].join(''),
    encoding: 'utf8',
  })
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' })
})
