import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/**
 * Builds the page from its source, which only a checkout does. In a bundle, `scripts/embed-page.ts` has replaced this module
 * with the result.
 */
export async function pageTexts(): Promise<Readonly<Record<'html' | 'script' | 'style' | 'icon', string>>> {
  const path = (name: string): string => fileURLToPath(new URL(`page/${name}`, import.meta.url))
  const read = (name: string): string => readFileSync(path(name), 'utf8')
  const { build } = await import('rolldown')
  const { output } = await build({
    input: path('main.tsx'),
    platform: 'browser',
    tsconfig: path('tsconfig.json'),
    write: false,
    output: { format: 'esm', minify: true },
  })
  return { html: read('index.html'), script: output[0].code, style: read('page.css'), icon: read('icon.svg') }
}
