import { createRequire } from 'node:module'
import { brotliCompressSync } from 'node:zlib'
import type { Plugin } from 'rolldown'
import { pageTexts } from '../src/dashboard/page-texts.ts'

/** A file of the one npm package that the page contains. */
export const pageLibrary: string = createRequire(import.meta.url).resolve('preact')

/**
 * A rolldown plugin that replaces `src/dashboard/page-texts.ts` with the finished page. It is compressed, because every agent
 * keeps the source of the bundle in memory.
 */
export function embedPage(): Plugin {
  return {
    name: 'embed-page',
    load: async (id) => {
      if (!id.endsWith('/src/dashboard/page-texts.ts')) return null
      const packed = brotliCompressSync(JSON.stringify(await pageTexts())).toString('base64')
      return `import { brotliDecompressSync } from 'node:zlib'
export const pageTexts = async () => JSON.parse(brotliDecompressSync(Buffer.from('${packed}', 'base64')))`
    },
  }
}
