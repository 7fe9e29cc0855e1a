import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { build, type Plugin } from 'rolldown'
import { replaceFileSync } from '../src/system/files.ts'
import { embedPage, pageLibrary } from './embed-page.ts'
import { embedTexts } from './embed-texts.ts'
import { asciiOnly, leanStart } from './lean-bundle.ts'
import { packagesOf } from './package/notices.ts'
import { encodeParts, firstPart, type Part, partsFileOf } from './program/parts-file.ts'

export const commandSource: string = join(import.meta.dirname, '../src/cli/main.ts')
export const precompileSource: string = join(import.meta.dirname, 'program/precompile.ts')

/**
 * Bundles the command into `file`, which only starts it, and a file of parts beside it. Each `import()` begins a part.
 * Native modules are looked for from that directory. Returns the directories of the npm packages in the program.
 */
export async function bundleCommand(
  file: string,
  plugins: readonly Plugin[] = [],
  { entry = commandSource, hasBytecode = true }: { entry?: string; hasBytecode?: boolean } = {},
): Promise<readonly string[]> {
  const { output } = await build({
    input: entry,
    platform: 'node',
    plugins: [...plugins, embedTexts(), embedPage(), leanStart({ isCommand: entry === commandSource })],
    checks: { ineffectiveDynamicImport: false },
    write: false,
    output: {
      format: 'cjs',
      minify: true,
      comments: { legal: true },
      entryFileNames: firstPart,
      chunkFileNames: '[name].js',
    },
  })
  const chunks = output.filter((chunk) => chunk.type === 'chunk')
  const start = await bundledText(join(import.meta.dirname, 'program/start.ts'))
  mkdirSync(dirname(file), { recursive: true })
  // Several tests may build the same file at once.
  const temporary = `${file}.${process.pid}`
  replaceFileSync(
    partsFileOf(file),
    (path) => {
      writeFileSync(path, encodeParts(new Map(chunks.map(({ fileName, code }) => [fileName, partOf(code)]))))
      const env = { ...process.env, NODE_OPTIONS: '' }
      if (hasBytecode) execFileSync(process.execPath, ['--random-seed=1', precompileSource, path], { env })
    },
    temporary,
  )
  replaceFileSync(file, (path) => writeFileSync(path, start, { mode: 0o755 }), temporary)
  return packagesOf([...chunks.flatMap((chunk) => chunk.moduleIds), pageLibrary])
}

/** A program as a single ES module. */
export async function bundledText(entry: string): Promise<string> {
  const { output } = await build({
    input: entry,
    platform: 'node',
    plugins: [embedTexts(), embedPage(), leanStart()],
    write: false,
    output: { format: 'esm', minify: true, codeSplitting: false },
  })
  return asciiOnly(output[0].code)
}

function partOf(code: string): Part {
  const body = asciiOnly(code).replace(/^#!.*/, '')
  return {
    source: `(function(exports,require,module,__filename,__dirname){'use strict';${body}\n})`,
    code: Buffer.alloc(0),
  }
}
