import { mkdir, readdir, rm, rmdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { isCode, syncPath } from '../../system/files.ts'
import type { SiteSettings } from './settings.ts'
import { ignoredText, readmeOf } from './share.ts'
import { jsonText, layout, type SiteFolder } from './site-folder.ts'

/** Throws ERR_SITE_EXISTS unless the directory is missing or empty. */
export async function requireEmpty({ directory }: SiteFolder): Promise<void> {
  const names = await readdir(directory).catch((error: unknown) => {
    if (isCode(error, 'ENOENT')) return []
    throw new MusterError('ERR_SITE_FOLDER', { path: directory, detail: describeErrno(error) })
  })
  if (names.some((name) => !['.git', '.DS_Store', 'lost+found'].includes(name)))
    throw new MusterError('ERR_SITE_EXISTS', { path: directory })
}

export interface NewFolder {
  readonly settings: SiteSettings
  readonly config: string
  /** More files, by their paths in the folder. */
  readonly files?: Readonly<Record<string, string | Uint8Array>> | undefined
  /** Writes the keys into `secrets/`, which exists by then. */
  readonly writeKeys: () => Promise<void>
}

/** After a failure or an abort, nothing of the folder remains. Throws ERR_SITE_EXISTS, ERR_SITE_FOLDER. */
export async function createFolder(
  site: SiteFolder,
  { settings, config, files = {}, writeKeys }: NewFolder,
  signal: AbortSignal,
): Promise<void> {
  const { directory } = site
  const secrets = dirname(site.path('configCopy'))
  await requireEmpty(site)
  await using undo = new AsyncDisposableStack()
  try {
    if ((await mkdir(directory, { recursive: true, mode: 0o700 })) !== undefined)
      undo.defer(() => rmdir(directory).catch(() => undefined))
    // Of two commands that run at the same time, this fails for one.
    await mkdir(secrets, { mode: 0o700 })
    undo.defer(() => rm(secrets, { recursive: true }))
    const write = async (name: string, text: string | Uint8Array): Promise<void> => {
      signal.throwIfAborted()
      const path = undo.adopt(join(directory, name), (each) => rm(each, { force: true }))
      await writeFile(path, text, { mode: 0o600, flush: true })
    }
    await write(layout.ignored, ignoredText)
    await writeKeys()
    await write('README.md', readmeOf(settings))
    await write(layout.config, config)
    await write(layout.configCopy, config)
    for (const [name, text] of Object.entries(files)) {
      const made = await mkdir(dirname(join(directory, name)), { recursive: true })
      if (made !== undefined) undo.defer(() => rm(made, { recursive: true }))
      await write(name, text)
    }
    await syncPath(secrets)
    await write(layout.settings, jsonText(settings))
    await syncPath(directory)
    undo.move()
  } catch (error) {
    signal.throwIfAborted()
    if (error instanceof MusterError) throw error
    if (isCode(error, 'EEXIST')) throw new MusterError('ERR_SITE_EXISTS', { path: directory })
    throw new MusterError(
      'ERR_SITE_FOLDER',
      { path: directory, detail: describeErrno(error) },
      { cause: error },
    )
  }
}
