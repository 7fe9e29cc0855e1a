import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { faketimeEnvironment } from '../../../simulations/k3s-contract/faketime.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { bundle } from '../../support/site.ts'

export function pathOn(lab: Lab, host: string, path: string): string {
  return join(hostOf(lab.state, host).root, path)
}

export function setOffset(lab: Lab, host: string, seconds: number): void {
  writeFileSync(pathOn(lab, host, 'etc/faketimerc'), `${seconds < 0 ? '' : '+'}${seconds}\n`)
}

/** A `node` for `node BUNDLE agent --root ROOT`, under libfaketime. Other commands get the real time. */
export function writeFakedNode(name: string): string {
  const path = join(dirname(bundle), name)
  const variables = Object.entries(faketimeEnvironment).map(([key, value]) => `${key}=${value}`)
  const environment = `[ "$2" = agent ] && export ${variables.join(' ')} FAKETIME_TIMESTAMP_FILE="$4/etc/faketimerc"`
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, `#!/bin/bash\n${environment}\nexec -a "$0" '${process.execPath}' "$@"\n`, {
    mode: 0o755,
  })
  return path
}
