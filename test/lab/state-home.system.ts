// Proves that a lab never trusts the state of another user, because it names programs to run and processes to kill.
import { chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { NamedState } from '../../src/lab/state-home.ts'
import { StateHome } from '../../src/lab/state-home.ts'

it.skipIf(process.getuid?.() !== 0)('refuses a directory of somebody else (skipped without root)', () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-home-'))
  process.env['MUSTER_TEST_HOME'] = directory
  const home = new StateHome<NamedState>('muster-test', 'MUSTER_TEST_HOME', 'lab.json')
  try {
    mkdirSync(join(directory, 'default'))
    writeFileSync(join(directory, 'default/lab.json'), '{"name": "default"}')
    expect(home.load('default')).toEqual({ name: 'default' })
    expect(home.names()).toEqual(['default'])
    chownSync(directory, 65_534, 65_534)
    for (const look of [() => home.load('default'), () => home.claim()])
      expect(look).toThrow(expect.objectContaining({ code: 'ERR_STATE_UNREADABLE' }))
    expect(home.names()).toEqual([])
  } finally {
    delete process.env['MUSTER_TEST_HOME']
    rmSync(directory, { recursive: true, force: true })
  }
})
