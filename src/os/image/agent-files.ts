import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, sep } from 'node:path'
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
import { imageCache, type ImageKit, ownNative, type ProgramFiles } from './kit.ts'
import { type Component, npmComponent } from './sbom/components.ts'

/** Where an image has muster's files. `launcher.sh` runs `muster.js` there. */
const library = 'usr/lib/muster'

/** Node runs the program in its own file if this mark is followed by `:1` (Node's documentation, "SEA"). */
export const seaFuse = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2'

/** muster's part of an image. */
export interface AgentFiles {
  readonly entries: readonly NewEntry[]
  readonly components: readonly Component[]
}

/** The agent's files for an image: Node, the program with V8's code cache, its native module, and the command. */
export async function agentFiles(
  kit: ImageKit,
  work: string,
  architecture: Architecture,
): Promise<AgentFiles> {
  const { node, native } = await machineCode(kit, architecture)
  const program = Object.entries({ ...kit.files, ...native.files }).map(([name, base64]) => {
    return {
      path: `${library}/${name}`,
      kind: 'file',
      mode: 0o644,
      content: Buffer.from(base64, 'base64'),
    } as const
  })
  const command = embeddedText(new URL('launcher.sh', import.meta.url))
  const entries = [
    { path: 'usr/bin/node', kind: 'file', mode: 0o755, content: withoutSymbols(node) },
    { path: 'usr/bin/muster', kind: 'file', mode: 0o755, content: Buffer.from(command) },
    ...program,
  ] as const
  for (const { path, content, mode } of entries) {
    mkdirSync(dirname(join(work, path)), { recursive: true })
    writeFileSync(join(work, path), content, { mode })
  }
  return {
    entries: [...entries, ...(await compiledFiles(kit, work, architecture))],
    components: [...kit.components, ...native.components],
  }
}

async function machineCode(
  kit: ImageKit,
  architecture: Architecture,
): Promise<{ node: Buffer; native: ProgramFiles }> {
  const native = ownNative(kit, architecture)
  if (native === undefined) {
    const packages = await nativePackages(kit.pins, imageCache, architecture)
    return { node: readFileSync(join(packages.node, 'bin/node')), native: nativeFiles(packages) }
  }
  const node = readFileSync(process.execPath)
  // The single executable becomes a plain Node again.
  const fuse = node.indexOf(`${seaFuse}:1\0`)
  if (fuse !== -1) node.write(`${seaFuse}:0`, fuse)
  return { node, native }
}

/** Smaller files in V8's cache are the one-line modules of `scripts/precompile.ts`, not the program. */
const compiledBytesMin = 10_000

/** V8's code cache of the bundle. Without it, a slow machine would compile for seconds whenever a command starts. */
async function compiledFiles(
  kit: ImageKit,
  work: string,
  architecture: Architecture,
): Promise<readonly NewEntry[]> {
  const [directory, script] = [join(work, 'compiled'), join(work, 'precompile.mts')]
  writeFileSync(script, kit.precompile)
  const program = `/${library}/muster.js`
  const node = emulated(architecture, [join(work, 'usr/bin/node')])
  const command = [...node, '--random-seed=1', script, join(work, program), program]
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

/** koffi's binary for a platform. The components include Node. */
export function nativeFiles({ platform, koffi, node }: NativePackages): ProgramFiles {
  return {
    files: moduleFiles(`@koromix/koffi-${platform}`, koffi),
    components: [koffi, node].map(npmComponent),
  }
}

/** Of a package of koffi, only the files that are loaded. They go next to the program. */
export function moduleFiles(name: string, directory: string): ProgramFiles['files'] {
  const isLoaded = (path: string): boolean =>
    /(\/package\.json|\.c?js|\.node)$/.test(path) && !/\/(vendor|doc|lib|musl_\w+)\/|cnoke\.cjs$/.test(path)
  return filesBelow(directory, `node_modules/${name}/`, isLoaded)
}

export function filesBelow(
  directory: string,
  prefix = '',
  isWanted: (path: string) => boolean = () => true,
): ProgramFiles['files'] {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll(sep, '/'))
    .filter((path) => isWanted(`/${path}`) && statSync(join(directory, path)).isFile())
  return Object.fromEntries(
    paths.toSorted().map((path) => [prefix + path, readFileSync(join(directory, path), 'base64')]),
  )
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
