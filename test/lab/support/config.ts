import { readFileSync } from 'node:fs'
import { newNetwork } from '../../../src/client/operator.ts'

/** A cloud-config with a new token, this bootstrap setting, and more lines below `muster:`. */
export function labConfig(bootstrap: string, more = ''): string {
  const { token } = newNetwork({ name: 'lab' })
  return `#cloud-config\nmuster:\n  token: ${token}\n  admission: open\n  bootstrap: ${bootstrap}\n  control_plane: 3\n${more}`
}

/** The lines below `muster:` in the first such block of a guide. */
export function settingsOfGuide(path: string): string {
  const guide = readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
  return /```yaml\nmuster:\n([^`]*)/.exec(guide)![1]!
}
