import { pathToFileURL } from 'node:url'
import type { Plugin } from 'rolldown'
import { embeddedText, embeddedTexts } from '../src/system/embedded-text.ts'

const anyCall = /\bembeddedTexts?\(/
const call = /\bembeddedText(s?)\(\s*new URL\(\s*(['"])([^'"]+)\2,\s*import\.meta\.url,?\s*\),?\s*\)/g

/** A rolldown plugin that replaces each call of `embeddedText` (`src/system/embedded-text.ts`) with the file's text. */
export function embedTexts(): Plugin {
  return {
    name: 'embed-texts',
    transform: (code, id) => {
      if (!anyCall.test(code) || id.endsWith('/embedded-text.ts')) return null
      if (anyCall.test(code.replaceAll(call, '')))
        throw new Error(`${id}: the argument of embeddedText must be new URL('PATH', import.meta.url)`)
      return code.replaceAll(call, (_call, plural: string, _quote, path: string) =>
        JSON.stringify((plural ? embeddedTexts : embeddedText)(new URL(path, pathToFileURL(id)))),
      )
    },
  }
}
