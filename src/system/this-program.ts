import { existsSync } from 'node:fs'
import { isSea } from 'node:sea'
import { fileURLToPath } from 'node:url'

/** Command that starts muster again. It is a source tree, a bundle, or the single executable, which has Node in it. */
export function thisProgram(): readonly string[] {
  if (isSea()) return [process.execPath]
  const main = fileURLToPath(new URL('../cli/main.ts', import.meta.url))
  return [process.execPath, existsSync(main) ? main : fileURLToPath(import.meta.url)]
}
