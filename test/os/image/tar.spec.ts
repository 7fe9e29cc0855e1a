// Proves that other programs can read our entries.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, readlinkSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type NewEntry, tarBytes, tarEnd } from '../../../src/system/tar.ts'

let directory = ''
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'muster-tar-'))))
afterEach(() => rmSync(directory, { recursive: true, force: true }))

const longName = `${'a-long-directory-name/'.repeat(8)}file`

describe('tarBytes', () => {
  const entries: readonly NewEntry[] = [
    { path: 'etc', kind: 'directory', mode: 0o755 },
    { path: 'etc/secret', kind: 'file', mode: 0o600, content: Buffer.from('hidden') },
    { path: longName, kind: 'file', mode: 0o755, content: Buffer.from('far away') },
    { path: 'link', kind: 'symlink', mode: 0o777, target: `/${longName}` },
  ]

  it('writes what GNU tar unpacks', () => {
    const archive = Buffer.concat([...entries.map((entry) => tarBytes(entry, 1_700_000_000)), tarEnd])
    execFileSync('tar', ['-xf', '-', '-C', directory], { input: archive })
    expect(readFileSync(join(directory, 'etc/secret'), 'utf8')).toBe('hidden')
    expect(statSync(join(directory, 'etc/secret')).mode & 0o777).toBe(0o600)
    expect(statSync(join(directory, 'etc/secret')).mtimeMs).toBe(1_700_000_000_000)
    expect(readFileSync(join(directory, longName), 'utf8')).toBe('far away')
    expect(readlinkSync(join(directory, 'link'))).toBe(`/${longName}`)
  })
})
