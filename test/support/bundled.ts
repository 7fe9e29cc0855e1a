// Tests start the same programs hundreds of times, and a bundle starts several times faster than its source.
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'

/** As vitest's global setup, creates the directory of this run's bundles: in this tree, where they find native modules. */
export function setup(): () => void {
  const cache = join(import.meta.dirname, '../../.cache')
  mkdirSync(cache, { recursive: true })
  const directory = mkdtempSync(join(cache, 'bundles-'))
  process.env['MUSTER_TEST_BUNDLES'] = directory
  return () => rmSync(directory, { recursive: true })
}

/**
 * Path of a program's bundle, which is built at its first use in a run. Without the setup, the source itself. The bundle
 * lacks the parts of libp2p that muster does not use, so it does not suit a program that assembles its own host.
 */
export function bundled(source: string): string {
  const directory = process.env['MUSTER_TEST_BUNDLES']
  if (directory === undefined) return source
  const bundle = join(directory, `${basename(source, '.ts')}-${hash('sha256', source).slice(0, 8)}.js`)
  if (!existsSync(bundle)) execFileSync(process.execPath, [import.meta.filename, source, bundle])
  return bundle
}

if (import.meta.main) {
  const [source = '', file = ''] = process.argv.slice(2)
  const { bundleCommand, bundledText, commandSource } = await import('../../scripts/bundle-command.ts')
  if (source === commandSource) await bundleCommand(file)
  else {
    // Another worker may be building it too.
    const part = `${file}.${process.pid}`
    writeFileSync(part, await bundledText(source))
    renameSync(part, file)
  }
}
