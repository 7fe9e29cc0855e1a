// Proves that every relative link in the Markdown pages leads to a file and a heading that exist, as does every page
// that the source names, that the index lists the whole manual, and that no table loses a cell.
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'

const top = join(import.meta.dirname, '..')
const pages = globSync(['*.md', '{docs,examples,simulations,src}/**/*.md'], { cwd: top })

function proseOf(page: string): string {
  return readFileSync(join(top, page), 'utf8').replaceAll(/^ *```.*?^ *```$/gms, '')
}

function linksOf(page: string): readonly string[] {
  return [...proseOf(page).matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, target = '']) => target)
    .filter((target) => !/^[a-z]+:/.test(target))
}

/** The anchors that GitHub derives from the headings of a page. */
function anchorsOf(page: string): readonly string[] {
  return [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  )
}

function isBroken(page: string, link: string): boolean {
  const [path = '', anchor] = link.split('#')
  const target = path === '' ? page : join(dirname(page), path)
  if (!existsSync(join(top, target))) return true
  return anchor !== undefined && !anchorsOf(target).includes(anchor)
}

it.each([
  ['docs/getting-started/install.md#2-make-the-iso', false],
  ['#documentation', false],
  ['docs/no-such-page.md', true],
  ['docs/getting-started/install.md#no-such-heading', true],
])('classifies the link %s', (link, broken) => {
  expect(isBroken('README.md', link)).toBe(broken)
})

it('finds no broken link', () => {
  const links = pages.flatMap((page) => linksOf(page).map((link) => ({ page, link })))
  expect(links.length).toBeGreaterThan(100)
  expect(links.filter(({ page, link }) => isBroken(page, link))).toEqual([])
})

it('finds every page and heading that the source or a page names by its path', () => {
  const files = [...pages, ...globSync('{src,scripts,simulations}/**/*.{ts,tsx,sh}', { cwd: top })]
  const named = files.flatMap((file) =>
    (
      readFileSync(join(top, file), 'utf8').match(/\bdocs\/[\w/-]+(\.md(#[\w-]+)?|\/\d{4}(?![\w-]))/g) ?? []
    ).map((path) => ({ file, path })),
  )
  expect(named.length).toBeGreaterThan(100)
  // A decision is named by its number.
  const isLost = (path: string): boolean =>
    isBroken('README.md', path) && !pages.some((page) => page.startsWith(`${path}-`))
  expect(named.filter(({ path }) => isLost(path))).toEqual([])
})

it('finds every page of the manual in its index', () => {
  const linked = linksOf('docs/README.md')
  expect(globSync('*/*.md', { cwd: join(top, 'docs') }).filter((page) => !linked.includes(page))).toEqual([])
})

it('finds as many cells in each row of a table as in its head', () => {
  const pipesOf = (row: string): number | undefined => row.match(/(?<!\\)\|/g)?.length
  const broken = pages.flatMap((page) =>
    (proseOf(page).match(/^(?: *\|.*\n)+/gm) ?? []).flatMap((table) => {
      const [head = '', ...rows] = table.trimEnd().split('\n')
      return rows.filter((row) => pipesOf(row) !== pipesOf(head)).map((row) => ({ page, row }))
    }),
  )
  expect(broken).toEqual([])
})
