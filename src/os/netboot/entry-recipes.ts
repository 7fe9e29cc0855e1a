import { hash } from 'node:crypto'
import { deflateSync, inflateSync } from 'node:zlib'
import { sectionContent } from '../model/pe.ts'

// An upgraded machine has only `installed.efi` and the root of its image, but needs the other boot entries to install new
// machines. It cannot sign them. So `installed.efi` says how to put them together, byte for byte, from its own kernel and
// initrd and from files of the root. That spares an upgrade two more kernels.

/** The section of `installed.efi` with the recipes: deflated JSON, by file name. */
export const recipesSection = '.recipes'

/** Where a machine finds a part: in `installed.efi`, or in the root. */
export type Origin = { readonly section: string } | { readonly path: string }

export type SharedPart = readonly [origin: Origin, content: Buffer]

interface Recipe {
  readonly sha256: string
  /** A string is literal bytes in base64. */
  readonly parts: readonly (Origin | string)[]
}

/** @param shared what the file contains of `installed.efi` and the root, in the file's order */
export function recipeOf(file: Buffer, shared: readonly SharedPart[]): Recipe {
  const parts: (Origin | string)[] = []
  let at = 0
  for (const [origin, content] of shared) {
    const found = file.indexOf(content, at)
    if (found === -1) throw new Error(`the boot entry does not contain ${JSON.stringify(origin)}`)
    parts.push(file.toString('base64', at, found), origin)
    at = found + content.length
  }
  return { sha256: hash('sha256', file), parts: [...parts, file.toString('base64', at)] }
}

export function encodeRecipes(recipes: Readonly<Record<string, Recipe>>): Buffer {
  return deflateSync(JSON.stringify(recipes))
}

/** The same for a base image: uncompressed, and with room for another zlib's block headers, so that an edit always fits. */
export function encodeEditableRecipes(recipes: Readonly<Record<string, Recipe>>): Buffer {
  return Buffer.concat([deflateSync(JSON.stringify(recipes), { level: 0 }), Buffer.alloc(4_096)])
}

/** Recipes for entries whose text was edited without a change of length, and which have these hashes afterwards. */
export function editRecipes(
  encoded: Buffer,
  edit: (text: string) => string,
  hashes: Readonly<Record<string, string>>,
): Buffer {
  const edited = Object.entries(decodeRecipes(encoded)).map(([name, recipe]): [string, Recipe] => {
    const parts = recipe.parts.map((part) => (typeof part === 'string' ? btoa(edit(atob(part))) : part))
    return [name, { sha256: hashes[name] ?? recipe.sha256, parts }]
  })
  return Buffer.concat([encodeEditableRecipes(Object.fromEntries(edited))], encoded.length)
}

function decodeRecipes(encoded: Uint8Array): Readonly<Record<string, Recipe>> {
  return JSON.parse(inflateSync(encoded).toString()) as Record<string, Recipe>
}

/** Undefined if `installed` has no recipe for this file, or if the result is not what was built. */
export function rebuildEntry(
  name: string,
  installed: Uint8Array,
  read: (path: string) => Uint8Array,
): Buffer | undefined {
  const encoded = sectionContent(installed, recipesSection)
  const recipe = encoded && decodeRecipes(encoded)[name]
  if (recipe === undefined) return undefined
  const file = Buffer.concat(
    recipe.parts.map((part) => {
      if (typeof part === 'string') return Buffer.from(part, 'base64')
      return 'path' in part ? read(part.path) : (sectionContent(installed, part.section) ?? Buffer.alloc(0))
    }),
  )
  return hash('sha256', file) === recipe.sha256 ? file : undefined
}
