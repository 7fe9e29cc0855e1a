import { readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import type { Plugin } from 'rolldown'

/** Native code cannot be bundled. It stays a dependency, which npm installs next to the bundle. */
const native = ['koffi']

/** Long tables of numbers. JavaScript's parser is slow on them, the one of JSON is not. */
const numberTables = /\/kad-dht\/dist\/src\/routing-table\/generated-prefix-list\.js$/

/** Default ciphers of libp2p-noise in WebAssembly. `adapters/libp2p/noise-crypto.ts` replaces them. */
const unusedCiphers = /\/libp2p-noise\/dist\/src\/crypto\/index\.js$/

/** These sort by the rules of a language, for which ICU has to be loaded first. Any fixed order would do. */
const languageSorts =
  /\/@libp2p\/(peer-record\/dist\/src\/peer-record\/utils|peer-store\/dist\/src\/utils\/(dedupe-addresses|to-peer-pb))\.js$/
const languageComparison = /([\w.]+(?:\(\))?)\.localeCompare\(([\w.]+(?:\(\))?)\)/g

/** Waste for every message of a link: an exception with its stack when no byte is left, and a copy that is never used. */
const wastes = [
  [
    '/@libp2p/utils/dist/src/length-prefixed-decoder.js',
    'while (true)',
    'while (this.buffer.byteLength > 0)',
  ],
  ['/libp2p-noise/dist/src/utils.js', 'chunk.subarray(i, end - CHACHA_TAG_LENGTH)', 'undefined'],
] as const

/** Directory of the innermost package in a path, the package's name, and the path inside it. */
const packageFile = /^(.*\/node_modules\/((?:@[^/]+\/)?[^/]+))(\/.*)$/

const prefix = '\0lean:'

/**
 * A rolldown plugin that makes the bundle start faster and use less memory:
 * - An `import` of a built-in module evaluates all its getters, and some of `node:http` load a whole HTTP client
 *   (10 MB). `getBuiltinModule` loads only what is used.
 * - npm installs some packages seven times in the same version. The bundle contains one copy.
 * - Code that never runs is left out, tables are parsed as JSON, and texts are sorted by their character codes.
 */
export function leanStart(): Plugin {
  const firstPlaces = new Map<string, string>()
  /** Path of the same file in the first copy of its package. */
  const onlyOnce = (path: string): string => {
    const [, directory = '', name = '', file = ''] = packageFile.exec(path) ?? []
    if (directory === '') return path
    const { version } = JSON.parse(readFileSync(`${directory}/package.json`, 'utf8')) as { version: string }
    const known = `${name}@${version}`
    if (!firstPlaces.has(known)) firstPlaces.set(known, directory)
    return `${firstPlaces.get(known)}${file}`
  }
  return {
    name: 'lean-start',
    async resolveId(id, importer, { kind }) {
      // The bundler's own helpers must run before the modules that use them.
      if (importer?.startsWith('\0rolldown') === true) return null
      if (isBuiltin(id) || native.includes(id)) return `${prefix}${id}`
      const resolved = await this.resolve(id, importer, { skipSelf: true, kind })
      return resolved === null || resolved.external ? resolved : { ...resolved, id: onlyOnce(resolved.id) }
    },
    load: (id) => {
      if (unusedCiphers.test(id)) return 'export const defaultCrypto = undefined'
      if (!id.startsWith(prefix)) return null
      const name = id.slice(prefix.length)
      const code = native.includes(name)
        ? `process.getBuiltinModule('node:module').createRequire(import.meta.url)('${name}')`
        : `process.getBuiltinModule('${name}')`
      return `module.exports = ${code}`
    },
    transform: (code, id) => {
      for (const [file, waste, replacement] of wastes) {
        if (!id.endsWith(file)) continue
        if (!code.includes(waste)) throw new Error(`${id} does not contain ${waste}`)
        return code.replace(waste, replacement)
      }
      if (languageSorts.test(id)) return withoutLanguage(code, id)
      if (!numberTables.test(id)) return null
      const table = /^export default (\[[\d,\s]+\]);/.exec(code)?.[1]
      if (table === undefined) throw new Error(`${id} is no longer a table of numbers`)
      return `export default JSON.parse('[${table.replaceAll(/[[\]\s]/g, '').replace(/,$/, '')}]')`
    },
  }
}

function withoutLanguage(code: string, id: string): string {
  const plain = code.replaceAll(languageComparison, '((a, b) => (a < b ? -1 : a > b ? 1 : 0))($1, $2)')
  if (plain === code || plain.includes('localeCompare')) throw new Error(`${id} no longer sorts as it did`)
  return plain
}

/** The same program in ASCII. With a single other character, V8 would store the source in two bytes per character. */
export function asciiOnly(source: string): string {
  return source.replaceAll(
    /[^\0-\u007F]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
