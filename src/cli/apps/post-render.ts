import { readFile } from 'node:fs/promises'
import { text } from 'node:stream/consumers'
import { edited, type EditRules } from '../../apps/edits.ts'
import { parseObjects, yamlOf } from '../../apps/objects.ts'
import type { Invocation } from '../command.ts'

/** A post-renderer for Helm. It is a command of 0.4.0, which muster itself does not run. */
export async function postRenderApp({ words: [path = ''], terminal }: Invocation): Promise<void> {
  const rules = JSON.parse(await readFile(path, 'utf8')) as EditRules
  // Helm refuses an empty output, as of a part that has only CRDs.
  const output = yamlOf(edited(parseObjects(await text(terminal.stdin)), rules)) || '---\n'
  await new Promise((resolve) => terminal.stdout.write(output, resolve))
}
