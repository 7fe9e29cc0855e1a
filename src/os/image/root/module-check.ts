import { MusterError } from '../../../errors/index.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import { initrdModules, moduleName, networkModules } from '../stages/modules.ts'
import { type Kernel, kernelsOf } from './boot-parts.ts'
import { readModules } from './module-files.ts'
import type { Root } from './root.ts'

// Whether each kernel module of a root has all the modules that it needs. Only its own `depends` field tells: depmod
// lists nothing that was already missing when it ran.

interface BrokenModule {
  /** As in `modules.dep`. */
  readonly path: string
  /** Names of the absent modules that it needs, directly or through others. */
  readonly missing: readonly string[]
}

/** Modules that are in memory together. */
const batchSize = 200
/** Modules that a message names. */
const namedMax = 8

type Say = (line: string) => void

/** Warns about the modules of a user's own root that cannot load. The root stays as it is. */
export async function warnOfBrokenModules(root: Root, work: string, say: Say): Promise<void> {
  for (const kernel of kernelsOf(root)) {
    try {
      const broken = await brokenModules(root, kernel, work)
      const ordered = new Set([...essentialAmong(broken), ...broken])
      if (ordered.size > 0) say(`warning: these kernel modules cannot load: ${describe([...ordered])}`)
    } catch (error) {
      if (!(error instanceof MusterError)) throw error
      say('warning: the kernel modules were not checked: one is damaged, or xz is not installed')
    }
  }
}

/**
 * Leaves a default root only the modules that can load. Throws ERR_IMAGE_MODULES if that would cost it a driver for
 * disks, keyboards or wired networks.
 * @param cacheFile keeps the findings for this root
 */
export async function dropBrokenModules(
  root: Root,
  work: string,
  cacheFile: string,
  say: Say,
): Promise<void> {
  const [kernel] = kernelsOf(root)
  if (kernel === undefined) return
  const cache = new JsonCache<readonly BrokenModule[]>(cacheFile)
  const broken = (await cache.load()) ?? (await brokenModules(root, kernel, work))
  await cache.save(broken)
  if (broken.length === 0) return
  const essential = essentialAmong(broken)
  if (essential.length > 0) throw new MusterError('ERR_IMAGE_MODULES', { detail: describe(essential) })
  say(`warning: leaving out kernel modules that need --kernel full: ${describe(broken)}`)
  const paths = new Set(broken.map(({ path }) => `${kernel.modules}/${path}`))
  root.prune((path) => paths.has(path))
}

async function brokenModules(root: Root, kernel: Kernel, work: string): Promise<readonly BrokenModule[]> {
  const paths = [...root.walk(kernel.modules)]
    .filter(([path]) => /\.ko(\.(xz|zst|gz))?$/.test(path) && root.file(path) !== undefined)
    .map(([path]) => path.slice(kernel.modules.length + 1))
  const builtIn = root.read(`${kernel.modules}/modules.builtin`)?.toString().split('\n') ?? []
  const needs = new Map<string, readonly string[]>(builtIn.map((path) => [moduleName(path), []]))
  for (let at = 0; at < paths.length; at += batchSize)
    for (const [path, bytes] of await readModules(root, kernel, paths.slice(at, at + batchSize), work))
      needs.set(moduleName(path), dependenciesOf(bytes))
  return paths.flatMap((path) => {
    const all = new Set([moduleName(path)])
    for (const name of all) for (const next of needs.get(name) ?? []) all.add(next)
    const missing = [...all].filter((name) => !needs.has(name))
    return missing.length === 0 ? [] : [{ path, missing }]
  })
}

/** The section `.modinfo` consists of `key=value` strings, each ended by a zero. */
function dependenciesOf(module: Buffer): readonly string[] {
  const key = 'depends='
  const at = module.indexOf(key)
  const names = at === -1 ? '' : module.toString('latin1', at + key.length, module.indexOf(0, at))
  return /^[\w,-]+$/.test(names) ? names.split(',').map((name) => moduleName(name)) : []
}

function essentialAmong(modules: readonly BrokenModule[]): readonly BrokenModule[] {
  const list = modules.map(({ path, missing }) => `${path}: ${missing.join(' ')}\n`).join('')
  const essential = new Set([...initrdModules(list), ...networkModules(list)])
  return modules.filter(({ path }) => essential.has(path))
}

function describe(modules: readonly BrokenModule[]): string {
  const named = modules
    .slice(0, namedMax)
    .map(({ path, missing }) => `${moduleName(path)} lacks ${missing.join(', ')}`)
  return [...named, ...(modules.length > namedMax ? [`and ${modules.length - namedMax} more`] : [])].join(
    '; ',
  )
}
