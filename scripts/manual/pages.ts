// Turns the Markdown of the repository into the sources of a book. docs/README.md is its table of contents.
import { existsSync, globSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { repository } from '../../src/os/image/kit.ts'

const contents = 'docs/README.md'
const link = /\[([^\]]+)\]\((?![a-z]+:)([^)\s#]+)(#[^)\s]*)?\)/g

const read = (path: string): string => readFileSync(join(repository, path), 'utf8')

/** mdBook turns README.md into index.html, but not the links to it. */
const inBook = (path: string): string => path.replace(/README\.md$/, 'index.md')

/** The files of the book, by their paths, which are those of the repository. */
export function bookSources(): ReadonlyMap<string, string | Buffer> {
  const files = globSync(['*.md', 'LICENSE', '{docs,examples}/**'], { cwd: repository }).filter((path) =>
    statSync(join(repository, path)).isFile(),
  )
  const contentOf = (path: string): string | Buffer =>
    path.endsWith('.md') ? pageOf(path, files) : readFileSync(join(repository, path))
  return new Map([
    ['SUMMARY.md', summary()],
    ...files.map((path) => [inBook(path), contentOf(path)] as const),
  ])
}

/** The site has no source code, so a link to that becomes its path. A broken link stays, for the check to find. */
function pageOf(page: string, files: readonly string[]): string {
  return read(page).replaceAll(link, (_, text: string, path: string, anchor = '') => {
    const target = join(dirname(page), path)
    const isOutside = !files.includes(target) && existsSync(join(repository, target))
    return isOutside ? `${text} (\`${target}\`)` : `[${text}](${inBook(path)}${anchor as string})`
  })
}

/** A heading of the contents begins a part. A folder's README brings the pages that it lists. */
function summary(): string {
  const chapters = (page: string, indent: string): readonly string[] => [
    `${indent}- [${/^# (.*)/m.exec(read(page))?.[1]}](${inBook(page)})`,
    ...(page.endsWith('README.md') ? pagesIn(read(page), page) : [])
      .filter((each) => !relative(dirname(page), each).startsWith('..'))
      .flatMap((each) => chapters(each, `${indent}  `)),
  ]
  const parts = read(contents)
    .split(/^#{2,3} /m)
    .slice(1)
    .flatMap((section) => {
      const lines = pagesIn(section, contents).flatMap((page) => chapters(page, ''))
      return lines.length === 0 ? [] : [`\n# ${section.split('\n')[0]}\n`, ...lines]
    })
  return ['[muster](index.md)', `[Contents](${inBook(contents)})`, ...parts].join('\n')
}

function pagesIn(text: string, page: string): readonly string[] {
  const paths = [...text.matchAll(link)].map(([, , path = '']) => join(dirname(page), path))
  return [...new Set(paths)].filter((path) => path.endsWith('.md'))
}
