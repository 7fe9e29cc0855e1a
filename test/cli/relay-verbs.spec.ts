// Proves that a relay gets a key and never a token, and explains what it lacks.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { tokenOf, tokenPrimitives } from '../../src/components/keys.ts'
import { rotated } from '../../src/core/token/key-schedule.ts'
import { formatToken } from '../../src/core/token/text.ts'
import { muster } from './fake-agent.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-cli-'))
afterAll(() => rmSync(directory, { recursive: true }))
const { token } = newNetwork({ name: 'site' })

function file(name: string, text: string): string {
  writeFileSync(join(directory, name), text, { mode: 0o600 })
  return join(directory, name)
}

it('relay key is the same from a configuration, and after a rotation', async () => {
  const next = formatToken(
    rotated(tokenOf(token), new Uint8Array(32).fill(1), tokenPrimitives),
    tokenPrimitives,
  )
  const config = file('site.yaml', `#cloud-config\nmuster: {token: ${token}}\n`)
  const { stdout } = await muster(['relay', 'key', '--config', config])
  expect(stdout).toMatch(/^[0-9a-f]{64} {2}# site\n$/)
  expect((await muster(['relay', 'key', '--token-file', file('token', next)])).stdout).toBe(stdout)
})

it.each([
  [`# a site\n${token}\n`, 'line 2 is a token'],
  ['abc\n', 'line 1 is not a relay key'],
  ['\n', 'it contains no key'],
])('relay refuses a key file without quoting it (%#)', async (text, detail) => {
  const { code, stderr } = await muster(['relay', '--keys', file('keys', text)])
  expect([code, stderr]).toEqual([4, expect.stringContaining(detail)])
  expect(stderr).not.toContain(token)
})
