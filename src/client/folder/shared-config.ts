import { createHmac } from 'node:crypto'
import { tokenOf } from '../../components/keys.ts'
import { hideValues, revealValues } from '../../config/index.ts'
import { orElse } from '../../core/model/or-else.ts'
import { MusterError } from '../../errors/index.ts'
import { secretDigest } from '../admission.ts'
import { printable } from '../review.ts'
import { saveSecrets } from './config.ts'
import { mergeTexts } from './git.ts'
import type { Vault } from './settings.ts'
import { layout, refuseConflict, type SiteFolder } from './site-folder.ts'
import { type FolderConfig, ownConfig, parseFolderConfig, usableConfig } from './tokens.ts'
import { merged, withItem } from './vault.ts'

// `site.yaml` and `site.shared.yaml` are one configuration, with and without its secrets. Either may be edited.

interface Hidden {
  readonly text: string
  /** With the secrets that the text names. */
  readonly vault: Vault
}

/** The token and the voucher keep their names, so that no commit brings an older one back. Other names follow the value. */
export function hidden({ text, token, voucher }: FolderConfig, before: Vault, serial?: number): Hidden {
  let vault = before
  // A comment that was hidden as a whole is no secret by itself.
  const known = Object.entries(before.items).flatMap(([name, { value }]) =>
    name.startsWith('value/') && !value.startsWith(' ') ? value : [],
  )
  const shown = hideValues(
    text,
    (written, value) => {
      const name = value === token ? 'token' : value === voucher && voucher !== '' ? 'voucher' : undefined
      const digest = nameOf(vault.items['salt']?.value ?? vault.id, written)
      vault = name ? withLater(vault, name, value, serial) : withItem(vault, `value/${digest}`, written, 0)
      return name ?? digest
    },
    known,
  )
  return { text: shown, vault }
}

function nameOf(salt: string, value: string): string {
  return createHmac('sha256', salt).update(value).digest('hex').slice(0, 12)
}

/** An editor may save a text from before a rotation. So the vault marks what was replaced, and never takes it again. */
function withLater(vault: Vault, name: 'token' | 'voucher', value: string, serial?: number): Vault {
  const markOf = (text: string): string =>
    `value/old${nameOf(vault.id, name === 'token' ? secretDigest(tokenOf(text)) : text)}`
  const before = vault.items[name]?.value ?? value
  if (markOf(value) === markOf(before)) return withItem(vault, name, value, serial)
  return markOf(value) in vault.items
    ? vault
    : withItem(withItem(vault, markOf(before), '', 0), name, value, serial)
}

/** Throws ERR_SITE_GIT. */
export function revealed(text: string, { items }: Vault): string {
  return revealValues(text, (name) => {
    const isNamed = name === 'token' || name === 'voucher'
    const value = items[isNamed ? name : `value/${name}`]?.value
    if (value === undefined)
      throw new MusterError('ERR_SITE_GIT', {
        detail: `${layout.sharedConfig} names the secret ${name}, which ${layout.vault} lacks`,
        remedy: `Ask the author of that line to run any muster command in their folder, and to commit ${layout.vault}.`,
      })
    return isNamed && /[^\w+/=-]/.test(value) ? JSON.stringify(value) : value
  })
}

/** Changes of the shared file for their reviewer: with the commands and other hidden values, unless they look like secrets. */
export function withCommands(changes: string, site: SiteFolder, vaults: readonly Vault[]): string {
  if (!changes.includes('<secret:')) return changes
  const vault = vaults.reduce((all, each) => merged(all, each))
  const recognised = new Map<string, boolean>()
  for (const text of [site.local().sharedConfig ?? '', site.text(layout.sharedConfig) ?? ''])
    hideValues(
      orElse(() => revealed(text, vault), ''),
      (written, _, isRecognised) => {
        recognised.set(written, isRecognised || recognised.get(written) === true)
        return ''
      },
    )
  return revealValues(changes, (name) => {
    const written = vault.items[`value/${name}`]?.value ?? ''
    return recognised.get(written) === false
      ? written.split('\n').map(printable).join('\n')
      : `<secret:${name}>`
  })
}

/**
 * Brings the changes of the shared file, and the vault's token and voucher, into `site.yaml`. Edits of both files are
 * merged. Throws ERR_SITE_CONFLICT, ERR_SITE_GIT.
 */
export async function updateOwnConfig(
  site: SiteFolder,
  vault: Vault,
  print: (line: string) => void,
): Promise<void> {
  const { sharedConfig: base } = site.local()
  const [own, ownText] = [ownConfig(site), site.text(layout.config)]
  const shared = site.text(layout.sharedConfig) ?? base
  if (shared !== undefined && (shared !== base || ownText === undefined)) {
    const ours = own && hidden(own, vault).text
    const isEdited = ours !== undefined && base !== undefined && ours !== base
    const next = isEdited ? mergeTexts(base, [layout.config, ours], [layout.sharedConfig, shared]) : shared
    const text = revealed(next, vault)
    if (parseFolderConfig('', text)) await site.write('configCopy', text)
    // A shell has just emptied it for the output of this command.
    if (ownText === '') return
    if (ownText !== undefined && ownText !== text) await site.write('configReplaced', ownText)
    if (isEdited && /^<{7} /m.test(next)) {
      await site.write('sharedConfig', next)
      await site.changeLocal({ sharedConfig: ours })
      refuseConflict(site.path('sharedConfig'), next)
    }
    if (ownText !== text) await site.write('config', text)
    await site.changeLocal({ sharedConfig: shared })
    if (ownText !== undefined && ownText !== text) {
      const kept = isEdited || ours === base ? '' : ` Its previous text is in ${layout.configReplaced}.`
      print(`${layout.config} has the changes of ${layout.sharedConfig}.${kept}`)
    }
  }
  const now = orElse(() => usableConfig(site), undefined)
  const [token, voucher] = [vault.items['token']?.value, now?.voucher && vault.items['voucher']?.value]
  if (now && (token !== now.token || voucher !== now.voucher)) await saveSecrets(site, { token, voucher })
}
