import { rm } from 'node:fs/promises'
import { type AgentConfig, readConfig } from '../../config/index.ts'
import { orElse } from '../../core/model/or-else.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { networkOf } from '../../os/site-config/later-token.ts'
import { readIfThere } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { sha256 } from '../../system/sha256.ts'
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

/** One command reads the same text many times. */
let last: { readonly text: string; readonly config: AgentConfig | undefined } | undefined

/** Undefined for a text with errors, or without a token. */
export function parseFolderConfig(path: string, text: string): FolderConfig | undefined {
  if (last?.text !== text) last = { text, config: readConfig([{ path, text }], 'agent').config }
  const { token, voucher = '' } = last.config ?? {}
  return token && networkOf(token) !== undefined ? { path, text, token, voucher } : undefined
}

/** Id of the network of a configuration's token; empty if it has none. */
export function networkOfConfig(text: string): string {
  return networkOf(parseFolderConfig('', text)?.token ?? '') ?? ''
}

function configIn(path: string): FolderConfig | undefined {
  return orElse(() => parseFolderConfig(path, readSavedText(path)), undefined)
}

/** Undefined while `site.yaml` is missing or has errors. */
export function ownConfig(site: SiteFolder): FolderConfig | undefined {
  return configIn(site.path('config'))
}

/** The configuration or, while that is half edited or emptied by `> site.yaml`, its copy. Throws ERR_SITE_FOLDER. */
export function usableConfig(site: SiteFolder): FolderConfig {
  const config = ownConfig(site) ?? configIn(site.path('configCopy'))
  if (config !== undefined) return config
  if (site.isConverted && site.local().vault === undefined)
    throw new MusterError('ERR_SITE_CLONE', { path: site.path('operatorKey') })
  const detail = 'it is missing, has errors, or has no `muster.token`'
  throw new MusterError('ERR_SITE_FOLDER', { path: site.path('config'), detail })
}

/** Every token that the site may have: that of the configuration, then the pending ones. */
export async function tokensOf(site: SiteFolder): Promise<readonly string[]> {
  return [usableConfig(site).token, ...(await readPending(site)).tokens.toReversed()]
}

/** Remembers whether the site has refused the folder's token. A read-only folder remembers nothing. */
export function noteRotated(site: SiteFolder, isRotated: boolean): Promise<void> {
  const rotatedToken = isRotated ? sha256(usableConfig(site).token) : undefined
  return rotatedToken === site.local().rotatedToken
    ? Promise.resolve()
    : site.changeLocal({ rotatedToken }).catch(() => undefined)
}

export function isTokenRotated(site: SiteFolder): boolean {
  return site.local().rotatedToken === sha256(usableConfig(site).token)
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
