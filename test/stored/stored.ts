import {
  chmodSync,
  cpSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { afterAll } from 'vitest'

/** The content of a release's JSON file, which may be compressed. */
export function storedJson(release: string, name: string): unknown {
  const bytes = readFileSync(join(import.meta.dirname, release, name))
  return JSON.parse(String(name.endsWith('.gz') ? gunzipSync(bytes) : bytes))
}

/** A private, unpacked copy of a release's files, which lasts until the end of the suite. */
export function copyOf(release: string): string {
  const root = mkdtempSync(join(tmpdir(), 'muster-stored-'))
  afterAll(() => rmSync(root, { recursive: true }))
  cpSync(join(import.meta.dirname, release), root, { recursive: true })
  for (const name of globSync('{state,operator-key.txt}', { cwd: root })) chmodSync(join(root, name), 0o700)
  for (const name of globSync('files.json.gz', { cwd: root }))
    for (const [path, content] of Object.entries(storedJson(release, name) as Record<string, string>)) {
      mkdirSync(dirname(join(root, path)), { recursive: true, mode: 0o700 })
      writeFileSync(join(root, path), content, { encoding: 'base64', mode: 0o600 })
    }
  return root
}
