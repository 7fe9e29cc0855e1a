import { readFile } from 'node:fs/promises'
import { text } from 'node:stream/consumers'
import { parseObjects, yamlOf } from '../../apps/objects.ts'
import { postRender, type RenderRules } from '../../apps/post-render.ts'
import type { Invocation } from '../command.ts'

export async function postRenderApp({ words: [path = ''], terminal }: Invocation): Promise<void> {
  const rules = JSON.parse(await readFile(path, 'utf8')) as RenderRules
  // Helm refuses an empty output, as of a part that has only CRDs.
  const output = yamlOf(postRender(parseObjects(await text(terminal.stdin)), rules)) || '---\n'
  await new Promise((resolve) => terminal.stdout.write(output, resolve))
}
