import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, sep } from 'node:path'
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
const parts = `${library}/muster.parts`

/**
 * Node runs the program in its own file if this mark is followed by `:1` (Node's documentation, "SEA"). The executable
 * may contain it only once, so it is not spelled out here.
 */
export const seaFuse: string = 'NODE SEA FUSE fce680ab2cc467b6e072b8b5df1996b2'.split(' ').join('_')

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
  const content = await compiledParts(kit, work, architecture)
  return {
    entries: entries.map((entry) => (entry.path === parts ? { ...entry, content } : entry)),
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

/** The program's parts with the bytecode of the image's Node. A slow machine would otherwise compile for seconds. */
async function compiledParts(kit: ImageKit, work: string, architecture: Architecture): Promise<Buffer> {
  const script = join(work, 'precompile.mjs')
  writeFileSync(script, kit.precompile)
  const node = emulated(architecture, [join(work, 'usr/bin/node')])
  await runProgram([...node, '--random-seed=1', script, join(work, parts)], {
    environment: { NODE_OPTIONS: '', NODE_COMPILE_CACHE: '' },
  })
  return readFileSync(join(work, parts))
}

/** koffi's binary for a platform, and Node's licence. The components include Node. */
export function nativeFiles({ platform, koffi, node }: NativePackages): ProgramFiles {
  return {
    files: {
      ...moduleFiles(`@koromix/koffi-${platform}`, koffi),
      'NOTICES.node': readFileSync(join(node, 'LICENSE'), 'base64'),
    },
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
