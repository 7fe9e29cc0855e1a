import { readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import type { Plugin } from 'rolldown'

/** Native code cannot be bundled. It stays a dependency, which npm installs next to the bundle. */
const native = ['koffi']

/** A change to one file of a dependency. `apply` throws if the file is no longer as expected. */
interface Patch {
  /** The end of its path. */
  readonly file: string
  readonly apply: (code: string) => string
}

const patches: readonly Patch[] = [
  // JavaScript's parser is slow on a long table of numbers, the one of JSON is not.
  { file: '/kad-dht/dist/src/routing-table/generated-prefix-list.js', apply: tableAsJson },
  // Default ciphers in WebAssembly. `adapters/libp2p/noise-crypto.ts` replaces them.
  { file: '/libp2p-noise/dist/src/crypto/index.js', apply: () => 'export const defaultCrypto = undefined' },
  // These sort by the rules of a language, for which ICU has to be loaded first. Any fixed order would do.
  { file: '/@libp2p/peer-record/dist/src/peer-record/utils.js', apply: withoutLanguage },
  { file: '/@libp2p/peer-store/dist/src/utils/dedupe-addresses.js', apply: withoutLanguage },
  { file: '/@libp2p/peer-store/dist/src/utils/to-peer-pb.js', apply: withoutLanguage },
  // Waste for every message of a link: an exception with its stack when no byte is left, and a copy that is never used.
  {
    file: '/@libp2p/utils/dist/src/length-prefixed-decoder.js',
    apply: replacing('while (true)', 'while (this.buffer.byteLength > 0)'),
  },
  {
    file: '/libp2p-noise/dist/src/utils.js',
    apply: replacing('chunk.subarray(i, end - CHACHA_TAG_LENGTH)', 'undefined'),
  },
  // AWS's search for credentials, in files, programs and metadata services. muster always passes its own.
  {
    file: '/@aws-sdk/credential-provider-node/dist-es/index.js',
    apply: () => 'export const defaultProvider = undefined',
  },
]

/** These packages give Node one file of CommonJS each, of which nothing can be left out. Their ES modules lie beside it. */
const awsCommonJs = /(\/node_modules\/@(?:aws|aws-sdk|smithy)\/[^/]+)\/dist-cjs\//

/** Directory of the innermost package in a path, the package's name, and the path inside it. */
const packageFile = /^(.*\/node_modules\/((?:@[^/]+\/)?[^/]+))(\/.*)$/

const prefix = '\0lean:'

/**
 * A rolldown plugin that makes the bundle start faster and use less memory:
 * - An `import` of a built-in module evaluates all its getters, and some of `node:http` load a whole HTTP client
 *   (10 MB). `getBuiltinModule` loads only what is used.
 * - npm installs some packages seven times in the same version. The bundle contains one copy.
 * - Code that never runs is left out, tables are parsed as JSON, and texts are sorted by their character codes.
 * @param isCommand the whole command is bundled, so the build fails unless every patch has found its file
 */
export function leanStart({ isCommand = false }: { readonly isCommand?: boolean } = {}): Plugin {
  const unapplied = new Set(patches)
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
      if (resolved === null || resolved.external) return resolved
      return { ...resolved, id: onlyOnce(resolved.id.replace(awsCommonJs, '$1/dist-es/')) }
    },
    load: (id) => {
      if (!id.startsWith(prefix)) return null
      const name = id.slice(prefix.length)
      const code = native.includes(name)
        ? `process.getBuiltinModule('node:module').createRequire(import.meta.url)('${name}')`
        : `process.getBuiltinModule('${name}')`
      return `module.exports = ${code}`
    },
    transform: (code, id) => {
      const patch = patches.find(({ file }) => id.endsWith(file))
      if (patch === undefined) return null
      unapplied.delete(patch)
      return patch.apply(code)
    },
    buildEnd: (error) => {
      if (isCommand && error === undefined && unapplied.size > 0)
        throw new Error(
          `the bundle has no file to patch at ${[...unapplied].map(({ file }) => file).join(', ')}`,
        )
    },
  }
}

function replacing(text: string, replacement: string): Patch['apply'] {
  return (code) => {
    if (!code.includes(text)) throw new Error(`the file no longer contains ${text}`)
    return code.replace(text, replacement)
  }
}

function tableAsJson(code: string): string {
  const table = /^export default (\[[\d,\s]+\]);/.exec(code)?.[1]
  if (table === undefined) throw new Error('the file is no longer a table of numbers')
  return `export default JSON.parse('[${table.replaceAll(/[[\]\s]/g, '').replace(/,$/, '')}]')`
}

function withoutLanguage(code: string): string {
  const comparison = /([\w.]+(?:\(\))?)\.localeCompare\(([\w.]+(?:\(\))?)\)/g
  const plain = code.replaceAll(comparison, '((a, b) => (a < b ? -1 : a > b ? 1 : 0))($1, $2)')
  if (plain === code || plain.includes('localeCompare')) throw new Error('the file no longer sorts as it did')
  return plain
}

/** The same program in ASCII. With a single other character, V8 would store the source in two bytes per character. */
export function asciiOnly(source: string): string {
  return source.replaceAll(
    /[^\0-\u007F]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
