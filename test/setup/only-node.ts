import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findProgram } from '../support/tools.ts'

/** Only programs of Debian's essential packages belong here. A test that needs another one is a system test. */
const essential =
  `awk base64 basename bash cat chmod cmp cp cut date dd df dirname du echo env false find grep gzip head id
ln ls mkdir mkfifo mktemp mv nice od printf readlink rm rmdir script sed seq setsid sh sha256sum sleep sort stat stty sync
tail tar tee test timeout touch tr true uname wc which xargs yes`.split(/\s/)

/** Gives `npm test` the PATH of a minimal Debian, so that a test which needs more fails on every machine. */
export function setup(): () => void {
  const directory = mkdtempSync(join(tmpdir(), 'muster-path-'))
  symlinkSync(process.execPath, join(directory, 'node'))
  for (const name of essential) {
    const path = findProgram(name)
    if (path !== undefined) symlinkSync(path, join(directory, name))
  }
  process.env['PATH'] = directory
  return () => rmSync(directory, { recursive: true })
}
