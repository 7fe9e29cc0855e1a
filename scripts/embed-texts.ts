import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import type { Plugin } from 'rolldown'

const call = /\bembeddedText\(\s*new URL\(\s*(['"])([^'"]+)\1,\s*import\.meta\.url,?\s*\),?\s*\)/g

/** A rolldown plugin that replaces each call of `embeddedText` (`src/system/embedded-text.ts`) with the file's text. */
export function embedTexts(): Plugin {
  return {
    name: 'embed-texts',
    transform: (code, id) => {
      if (!code.includes('embeddedText(') || id.endsWith('/embedded-text.ts')) return null
      if (code.replaceAll(call, '').includes('embeddedText('))
        throw new Error(`${id}: the argument of embeddedText must be new URL('PATH', import.meta.url)`)
      return code.replaceAll(call, (_call, _quote, path: string) =>
        JSON.stringify(readFileSync(new URL(path, pathToFileURL(id)), 'utf8')),
      )
    },
  }
}
