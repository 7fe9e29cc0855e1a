// Proves that a missing Debian package is installed although another apt works at the moment.
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { installDebianPackages } from '../../src/system/debian-packages.ts'
import { skipNote } from '../support/skip-note.ts'

const lacking = process.getuid?.() === 0 && existsSync('/usr/bin/apt-get') ? '' : 'this needs root and Debian'

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-apt-'))
})
afterEach(() => {
  vi.unstubAllEnvs()
  rmSync(directory, { recursive: true, force: true })
})

it
  .skipIf(lacking !== '')
  .each([
    'E: Could not get lock /var/lib/dpkg/lock-frontend. It is held by process 7 (unattended-upgr)',
    'E: Unable to lock directory /var/lib/apt/lists/',
  ])(`waits and says so: %s${skipNote(lacking)}`, async (words) => {
  const program = join(directory, 'apt-get')
  writeFileSync(
    program,
    `#!/bin/sh
echo "$1" >> ${directory}/calls
[ "$(wc -l < ${directory}/calls)" -gt 1 ] && exit
echo '${words}' >&2
echo 'E: Is another process using it?' >&2
exit 100
`,
  )
  chmodSync(program, 0o755)
  vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`)
  const said: string[] = []
  expect(await installDebianPackages(['hello'], (line) => said.push(line))).toBe('')
  expect(readFileSync(join(directory, 'calls'), 'utf8')).toBe('install\ninstall\n')
  expect(said).toEqual([`waiting for another apt: ${words}`])
})
