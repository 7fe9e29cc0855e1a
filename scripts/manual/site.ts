import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { version } from '../../src/version.ts'
import { provideLychee, provideMdbook } from '../../test/support/tools.ts'
import { bookSources } from './pages.ts'

/** Replaces `output` with the site. It needs no server, not even to search, so it also works where the network is down. */
export async function buildManual(output: string): Promise<void> {
  using book = scratchDirectory(join(tmpdir(), 'muster-manual-'))
  for (const name of ['book.toml', 'manual.css', 'manual.js'])
    copyFileSync(join(import.meta.dirname, name), join(book.path, name))
  for (const [name, content] of bookSources()) {
    const path = join(book.path, 'src', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content)
  }
  const { status, stderr } = spawnSync(await provideMdbook(), ['build', '--dest-dir', output, book.path], {
    encoding: 'utf8',
    env: { ...process.env, MDBOOK_BOOK__TITLE: `muster ${version}`, MDBOOK_LOG: 'warn' },
  })
  // It only warns of text that looks like a tag, which readers would not see.
  if (status !== 0 || stderr !== '') throw new Error(`the manual could not be built:\n${stderr}`)
  copyFileSync(join(import.meta.dirname, 'NOTICES'), join(output, 'NOTICES'))
}

/** Throws with each link of a site that leads to no file or heading. Links to other sites are not followed. */
export async function checkLinks(site: string): Promise<void> {
  const flags = ['--offline', '--include-fragments', '--no-progress']
  const { status, stdout, stderr } = spawnSync(await provideLychee(), [...flags, '**/*.html'], {
    cwd: site,
    encoding: 'utf8',
  })
  if (status !== 0) throw new Error(`the manual has broken links:\n${stdout}${stderr}`)
}
