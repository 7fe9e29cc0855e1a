import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'rolldown'
import { embedPage, pageLibrary } from './embed-page.ts'
import { embedTexts } from './embed-texts.ts'
import { asciiOnly, leanStart } from './lean-bundle.ts'

const command = fileURLToPath(new URL('../src/cli/main.ts', import.meta.url))

/**
 * Bundles the command into one minified program, which looks for native modules from the directory of `file`. Returns
 * the directories of the npm packages in it.
 */
export async function bundleCommand(
  file: string,
  plugins: readonly Plugin[] = [],
  entry: string = command,
): Promise<readonly string[]> {
  const { output } = await build({
    input: entry,
    platform: 'node',
    plugins: [...plugins, embedTexts(), embedPage(), leanStart()],
    output: { file, format: 'esm', minify: true, codeSplitting: false, comments: { legal: true } },
  })
  writeFileSync(file, asciiOnly(readFileSync(file, 'utf8')))
  chmodSync(file, 0o755)
  const modules = [...output.flatMap((chunk) => (chunk.type === 'chunk' ? chunk.moduleIds : [])), pageLibrary]
  return [...new Set(modules.flatMap((id) => /^\/(.*\/)?node_modules\/(@[^/]+\/)?[^/]+/.exec(id)?.[0] ?? []))]
}
