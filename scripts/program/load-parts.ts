import { createRequire, Module } from 'node:module'
import { dirname } from 'node:path'
import { Script } from 'node:vm'
import type { Part, Parts } from './parts-file.ts'

interface Loaded {
  exports: unknown
}

type Require = (specifier: string) => unknown
type Body = (exports: unknown, require: Require, module: Loaded, file: string, directory: string) => void

/** The `require` of a program's parts, which are named `./NAME`. Each takes `program` for its own path. */
export function partLoader(parts: Parts, program: string): Require {
  const outside = createRequire(program)
  const loaded = new Map<string, Loaded>()
  return function load(specifier) {
    if (!specifier.startsWith('./')) return outside(specifier) as unknown
    const name = specifier.slice(2)
    const known = loaded.get(name)
    if (known !== undefined) return known.exports
    const part = { exports: {} }
    loaded.set(name, part)
    try {
      compile(name, parts.get(name))(part.exports, load, part, program, dirname(program))
    } catch (error) {
      loaded.delete(name)
      throw error
    }
    return part.exports
  }
}

function compile(name: string, { source, code }: Part): Body {
  const filename = `muster/${name}`
  // V8 ignores the bytecode if it runs with other flags.
  if (code.length > 0) return new Script(source, { filename, cachedData: code }).runInThisContext() as Body
  // Unlike a script, a module uses $NODE_COMPILE_CACHE.
  const compiler = new Module(filename) as Module & { _compile(source: string, filename: string): Body }
  return compiler['_compile'](`return ${source}`, filename)
}
