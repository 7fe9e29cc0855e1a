import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/** Later ones override earlier ones. */
const styles = ['base', 'frame', 'overview', 'map', 'lists', 'details', 'replay', 'motion', 'narrow']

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
  const style = styles.map((name) => read(`styles/${name}.css`)).join('\n')
  return { html: read('index.html'), script: output[0].code, style, icon: read('icon.svg') }
}
