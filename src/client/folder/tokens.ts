import { rm } from 'node:fs/promises'
import { readConfig } from '../../config/index.ts'
import { orElse } from '../../core/model/or-else.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { readIfThere } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { jsonText, type SiteFolder } from './site-folder.ts'

/** Written before a request that replaces the token or a key is sent, so that an interruption loses nothing. */
export interface PendingChange {
  /** New tokens, oldest first. One stays until a later one is valid, since a node that is cut off may still hold its request. */
  readonly tokens: readonly string[]
  /** Path of the key that signed. */
  readonly signer?: string | undefined
  /** No node has reported the outcome yet. */
  readonly isOpen: boolean
}

export interface FolderConfig {
  readonly path: string
  readonly text: string
  readonly token: string
  readonly voucher: string
}

/** Undefined for a text with errors, or without a token. */
export function parseFolderConfig(path: string, text: string): FolderConfig | undefined {
  const { token, voucher = '' } = readConfig([{ path, text }], 'agent').config ?? {}
  return token ? { path, text, token, voucher } : undefined
}

/** The configuration or, while that is half edited or emptied by `> site.yaml`, its copy. Throws ERR_SITE_FOLDER. */
export function usableConfig(site: SiteFolder): FolderConfig {
  const read = (path: string): FolderConfig | undefined =>
    orElse(() => parseFolderConfig(path, readSavedText(path)), undefined)
  const config = read(site.path('config')) ?? read(site.path('configCopy'))
  if (config !== undefined) return config
  const detail = 'it is missing, has errors, or has no `muster.token`'
  throw new MusterError('ERR_SITE_FOLDER', { path: site.path('config'), detail })
}

/** Every token that the site may have: that of the configuration, then the pending ones. */
export async function tokensOf(site: SiteFolder): Promise<readonly string[]> {
  return [usableConfig(site).token, ...(await readPending(site)).tokens.toReversed()]
}

export async function readPending(site: SiteFolder): Promise<PendingChange> {
  const path = site.path('pending')
  try {
    return { tokens: [], isOpen: false, ...(JSON.parse((await readIfThere(path)) ?? '{}') as object) }
  } catch (error) {
    throw new MusterError('ERR_SITE_FOLDER', { path, detail: messageOf(error) })
  }
}

export async function writePending(site: SiteFolder, pending: PendingChange): Promise<void> {
  if (pending.isOpen || pending.tokens.length > 0) await site.write('pending', jsonText(pending))
  else await rm(site.path('pending'), { force: true })
}
