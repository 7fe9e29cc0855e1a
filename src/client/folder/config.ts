import { parseDocument } from 'yaml'
import { tokenPrimitives } from '../../components/keys.ts'
import { orElse } from '../../core/model/or-else.ts'
import type { ClusterSpec } from '../../core/model/spec.ts'
import { parseVoucher, type SecretVoucher } from '../../core/token/voucher.ts'
import { networkOf, withLaterToken, withValue } from '../../os/site-config/later-token.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { hasCluster, networkOfFolder } from './cluster.ts'
import type { SiteFolder } from './site-folder.ts'
import { type FolderConfig, parseFolderConfig, usableConfig } from './tokens.ts'

export function isTokenOf(site: SiteFolder, token: string): boolean {
  return networkOf(token) === networkOfFolder(site)
}

export function voucherIn({ voucher }: FolderConfig): SecretVoucher | undefined {
  const parsed = parseVoucher(voucher, tokenPrimitives)
  return typeof parsed === 'string' ? undefined : parsed
}

/** Replaces the token or the voucher. The owner's comments and edits stay, even unfinished ones. */
export async function saveSecrets(
  site: SiteFolder,
  { token, voucher }: { readonly token?: string | undefined; readonly voucher?: string | undefined },
): Promise<void> {
  const before = usableConfig(site)
  const changed = (text: string): string =>
    withVoucher(token === undefined ? text : withValue(text, before.token, token), before.voucher, voucher)
  const own = ownText(site)
  if (own !== '' && changed(own) !== own) await site.write('config', changed(own))
  await site.write('configCopy', changed(before.text))
}

/** Writes the values that a spec has for these keys to site.yaml. Returns false if the file cannot state them. */
export async function saveSettings(
  site: SiteFolder,
  spec: ClusterSpec,
  keys: readonly string[],
): Promise<boolean> {
  const { fileWithSettings } = await import('../rollout/config-settings.ts')
  const changed = fileWithSettings(ownText(site), spec, keys)
  if (changed === undefined) return false
  await site.write('config', changed)
  await site.write('configCopy', changed)
  return true
}

/** Makes a file that is rolled out the folder's own, with the folder's token and the newer voucher. Returns whether that changed it. */
export async function saveApplied(site: SiteFolder, text: string): Promise<boolean> {
  const [before, given] = [usableConfig(site), parseFolderConfig('', text)]
  if (given === undefined || !isTokenOf(site, given.token)) return false
  const { joinOnly } = await import('../../config/new-machine.ts')
  const current = withNewerVoucher(site, withLaterToken(text, before.token))
  const next = hasCluster(site) ? joinOnly(current) : current
  const own = ownText(site)
  if (next !== own) {
    await site.write('configReplaced', own)
    await site.write('config', next)
  }
  await site.write('configCopy', next)
  return next !== own
}

/** A configuration with the folder's voucher, if that is a later one for the same site. Nodes keep the one they were given. */
export function withNewerVoucher(site: SiteFolder, text: string): string {
  const [own, given] = [orElse(() => usableConfig(site), undefined), parseFolderConfig('', text)]
  if (own === undefined || given === undefined || !isTokenOf(site, given.token)) return text
  const isOlder = (voucherIn(given)?.serial ?? Infinity) < (voucherIn(own)?.serial ?? 0)
  return isOlder ? withVoucher(text, given.voucher, own.voucher) : text
}

function ownText(site: SiteFolder): string {
  return orElse(() => readSavedText(site.path('config')), '')
}

function withVoucher(text: string, before: string, voucher = before): string {
  if (voucher === before) return text
  // The comment that `init` writes has the terms of the first voucher.
  if (before !== '')
    return withValue(text, before, voucher).replace(/^ *# Lets \d+ machines join until .*\n/m, '')
  return orElse(() => {
    const document = parseDocument(text)
    document.setIn(['muster', 'voucher'], voucher)
    return document.toString({ lineWidth: 0 })
  }, text)
}
