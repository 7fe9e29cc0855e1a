import { existsSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { systemPaths } from '../model/layout.ts'
import { MusterError } from '../../errors/index.ts'
import { embeddedText } from '../../system/embedded-text.ts'
import { withoutSymbols } from './elf.ts'
import { runProgram } from './run.ts'
import type { NewEntry } from '../../system/tar.ts'
import type { Architecture } from '../../system/architectures.ts'
import { replaceFile } from '../../system/files.ts'
import { sha256 } from '../../system/sha256.ts'
import { emulated, isForeign } from './emulator.ts'
import { type NativePackages, nativePackages } from './native-packages.ts'

/** Root directory of the repository that contains this file. */
export const repository: string = fileURLToPath(new URL('../../..', import.meta.url)).replace(/\/$/, '')

/** Path of the program in an image. `launcher.sh` runs it. */
const program = '/usr/lib/muster/muster.js'

const koffi = join(repository, 'node_modules/koffi')

/** muster's part of an image. */
export interface AgentFiles {
  readonly entries: readonly NewEntry[]
  /** Directories of the npm packages that it contains. */
  readonly packages: readonly string[]
}

/**
 * The agent's files for an image: Node, the bundle with V8's code cache, its native module, and the command. Builds the
 * bundle in `work`. Throws ERR_IMAGE_CHECKOUT outside of a checkout with its packages: there is no source to bundle.
 */
export async function agentFiles(work: string, architecture: Architecture): Promise<AgentFiles> {
  const bundler = join(repository, 'scripts/bundle.ts')
  const missing = [bundler, koffi].find((path) => !existsSync(path))
  if (missing !== undefined) throw new MusterError('ERR_IMAGE_CHECKOUT', { path: missing })
  const native = await nativePackages(repository, architecture)
  const node = join(native.node, 'bin/node')
  const bundle = join(work, 'muster.js')
  const bundled = (await runProgram([process.execPath, bundler, bundle])).split('\n').filter(Boolean)
  const command = embeddedText(new URL('launcher.sh', import.meta.url))
  const entries: readonly NewEntry[] = [
    { path: 'usr/bin/node', kind: 'file', mode: 0o755, content: withoutSymbols(readFileSync(node)) },
    file(program.slice(1), bundle),
    ...(await compiledFiles(emulated(architecture, [node]), bundle, work)),
    { path: 'usr/bin/muster', kind: 'file', mode: 0o755, content: Buffer.from(command) },
    {
      path: 'usr/lib/muster/package.json',
      kind: 'file',
      mode: 0o644,
      content: Buffer.from('{"type":"module"}\n'),
    },
    ...nativeModule(native),
  ]
  return { entries, packages: [...bundled, koffi, native.koffi, native.node] }
}

/** Smaller files in V8's cache are the one-line modules of `scripts/precompile.ts`, not the program. */
const compiledBytesMin = 10_000

/** V8's code cache of the bundle. Without it, a slow machine would compile for seconds whenever a command starts. */
async function compiledFiles(
  node: readonly string[],
  bundle: string,
  work: string,
): Promise<readonly NewEntry[]> {
  const directory = join(work, 'compiled')
  const command = [...node, '--random-seed=1', join(repository, 'scripts/precompile.ts'), bundle, program]
  await runProgram(command, { environment: { NODE_COMPILE_CACHE: directory } })
  const kept = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => ({ folder: basename(entry.parentPath), path: join(entry.parentPath, entry.name) }))
    .filter(({ path }) => statSync(path).size >= compiledBytesMin)
  const [found] = kept
  if (found === undefined || kept.length > 1)
    throw new MusterError('ERR_IMAGE_CONTENT', {
      detail: `the V8 code cache has ${kept.length} programs instead of one`,
    })
  // The folder is named after Node's version, V8's, and the user who compiled; in the image that is root.
  const folder = found.folder.replace(/-\d+$/, '-0')
  const place = `${systemPaths.compiled.slice(1)}/${folder}/${basename(found.path)}`
  return [{ path: place, kind: 'file', mode: 0o644, content: readFileSync(found.path) }]
}

function file(path: string, from: string): NewEntry {
  return { path, kind: 'file', mode: 0o644, content: readFileSync(from) }
}

/** koffi and its binary for a platform: only the files that are loaded. They go next to the program. */
export function nativeModule(native: NativePackages): readonly NewEntry[] {
  const packages = { koffi, [`@koromix/koffi-${native.platform}`]: native.koffi }
  return Object.entries(packages).flatMap(([name, directory]) => {
    return readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && /(^package\.json|\.c?js|\.node)$/.test(entry.name))
      .map((entry) => join(entry.parentPath, entry.name))
      .filter((path) => !/\/(vendor|doc|lib|musl_\w+)\/|cnoke\.cjs$/.test(path.slice(directory.length)))
      .toSorted()
      .map((path) => file(`usr/lib/muster/node_modules/${name}${path.slice(directory.length)}`, path))
  })
}

/** Node without its symbols, which are 15 MB, for packages. Cached by the hash of the original. */
export async function strippedNode(cache: string, node: string, architecture: Architecture): Promise<string> {
  const hash = sha256(readFileSync(node)).slice(0, 16)
  const stripped = join(cache, `node-${hash}`)
  if (existsSync(stripped)) return stripped
  mkdirSync(dirname(stripped), { recursive: true })
  const strip = isForeign(architecture) ? `${architecture}-linux-gnu-strip` : 'strip'
  await replaceFile(stripped, (part) => runProgram([strip, '-o', part, node]))
  return stripped
}
