import { type OperatorKey, readOperatorKey } from '../../components/keys.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { networkOf } from '../../os/site-config/later-token.ts'
import { readIncoming } from './incoming.ts'
import { withKeyFiles, writeKeyFiles } from './keys.ts'
import { noteCommits, noteTexts } from './seen.ts'
import type { Vault } from './settings.ts'
import { hidden, revealed, updateOwnConfig } from './shared-config.ts'
import { layout, refuseConflict, type SiteFolder } from './site-folder.ts'
import { ownConfig } from './tokens.ts'
import { digestOf, isRemoved, merged, openVault, operatorsOf, sealVault } from './vault.ts'

// Runs before and after every command that uses a folder. It takes in what Git has brought, and gives Git what has changed
// here. Each step can be repeated after an interruption.

export interface SyncUser {
  /** Paths of the operator keys to try. */
  readonly keys: () => readonly string[]
  readonly passphrase: (path: string) => Promise<string>
  readonly print: (line: string) => void
  /** Shows changes, and throws unless the owner accepts them. */
  readonly consent: (text: string) => Promise<void>
}

interface Pulled {
  readonly vault: Vault
  readonly text: string
  readonly needsConsent: boolean
}

/** Throws ERR_SITE_CONFLICT, ERR_SITE_GIT, ERR_SITE_FOLDER, ERR_PASSPHRASE, and what `consent` throws. */
export function syncFolder(site: SiteFolder, user: SyncUser): Promise<void> {
  return site.locked(async () => {
    const incoming = readIncoming(site)
    const sealed = site.text(layout.vault)
    const isPulled = sealed !== undefined && digestOf(sealed) !== site.local().sealed?.file
    const pulled = isPulled ? await openPulled(site, sealed, user) : undefined
    const text = incoming.text + (pulled?.text ?? '')
    if (incoming.needsConsent || pulled?.needsConsent) await user.consent(text)
    else if (text !== '') user.print(text.trimEnd())
    // A read-only folder works as long as nothing has changed.
    await site.changeLocal(incoming.accepted).catch(() => undefined)
    await protectSecrets(site).catch(() => undefined)
    if (site.isShared) await exchange(site, user, sealed, pulled?.vault)
    await noteTexts(site).catch(() => undefined)
    if (incoming.text !== '') await noteCommits(site).catch(() => undefined)
  })
}

/** A commit can change the folder's .gitignore, but not this one. */
async function protectSecrets(site: SiteFolder): Promise<void> {
  const name = `${layout.secrets}/${layout.ignored}`
  if (site.text(name) === undefined) await site.writeFile(name, '*\n')
}

async function exchange(
  site: SiteFolder,
  user: SyncUser,
  sealed: string | undefined,
  pulled: Vault | undefined,
): Promise<void> {
  const known = site.local().vault
  // What a new copy has already counts only where the vault has nothing.
  let vault = known ? withOwn(site, known) : withOwn(site, { id: pulled!.id, items: {} }, 0)
  if (pulled) vault = merged(vault, pulled)
  // The files come first. Otherwise their old content would count as a new edit after an interruption.
  await writeKeyFiles(site, vault)
  try {
    await updateOwnConfig(site, vault, user.print)
  } catch (error) {
    if (known) await site.changeLocal({ vault: withOwn(site, known) })
    throw error
  }
  if (pulled) await site.changeLocal({ sealed: { file: digestOf(sealed!), items: digestOf(pulled.items) } })
  vault = withOwn(site, vault)
  await site.changeLocal({ vault })
  await publish(site, vault, user).catch((error: unknown) =>
    user.print(`warning: Git does not have this folder's latest changes yet. ${messageOf(error)}`),
  )
}

function withOwn(site: SiteFolder, vault: Vault, serial?: number): Vault {
  const own = ownConfig(site)
  return withKeyFiles(site, own ? hidden(own, vault, serial).vault : vault, serial)
}

/** The configuration follows the vault, so that it never names a secret that the others lack. */
async function publish(site: SiteFolder, vault: Vault, user: SyncUser): Promise<void> {
  const written: string[] = []
  const operators = operatorsOf(vault)
  if (site.existing('vault') === undefined || site.local().sealed?.items !== digestOf(vault.items)) {
    const [key] = await keysAtHand(user, (publicKey) => operators.includes(publicKey))
    if (key === undefined) throw new Error(`None of the operator keys of ${layout.vault} is at hand.`)
    const sealed = await sealVault(vault, await key())
    await site.write('vault', sealed)
    await site.changeLocal({ sealed: { file: digestOf(sealed), items: digestOf(vault.items) } })
    written.push(`${layout.vault}, for the operator keys ${shortKeys(operators)}`)
  }
  const own = ownConfig(site)
  const text = own ? hidden(own, vault).text : undefined
  if (text !== undefined && text !== site.text(layout.sharedConfig)) {
    await site.write('sharedConfig', text)
    written.unshift(layout.sharedConfig)
  }
  if (text !== undefined) await site.changeLocal({ sharedConfig: text })
  if (written.length === 0) return
  const { accepted } = site.local()
  if (text !== undefined) await site.changeLocal({ accepted: { ...accepted, [layout.sharedConfig]: text } })
  user.print(`To commit: ${written.join(' and ')}.`)
}

async function keysAtHand(
  user: SyncUser,
  isWanted: (publicKey: string) => boolean,
): Promise<readonly (() => Promise<OperatorKey>)[]> {
  const keys = user.keys().map(async (path) => {
    const stored = await readOperatorKey(path).catch(() => undefined)
    return stored && isWanted(stored.publicKey) ? [() => stored.open(() => user.passphrase(path))] : []
  })
  return (await Promise.all(keys)).flat()
}

/** Opens a vault that another copy has written, and says what it changes. */
async function openPulled(site: SiteFolder, sealed: string, user: SyncUser): Promise<Pulled> {
  refuseConflict(site.path('vault'), sealed)
  const { vault: known } = site.local()
  const rewrite = known ? `If you delete ${layout.vault}, muster writes it again from this copy.` : ''
  const refused = (detail: string, remedy: string): MusterError =>
    new MusterError('ERR_SITE_GIT', {
      detail: `${layout.vault} ${detail}`,
      remedy: `${remedy} ${rewrite}`.trim(),
    })
  const keys = await keysAtHand(user, () => true)
  if (keys.length === 0) throw new MusterError('ERR_SITE_CLONE', { path: site.path('operatorKey') })
  for (const open of keys) {
    const key = await open()
    const opened = await openVault(sealed, key)
    if (opened === undefined) continue
    const { vault, signer } = opened
    const { network = networkOf(ownConfig(site)?.token ?? '') } = site.settings()
    const isOther = network !== undefined && network !== networkOf(vault.items['token']?.value ?? '')
    if (known ? known.id !== vault.id : isOther)
      throw refused('belongs to another site', 'Check `git log` for who has put it here.')
    if (isRemoved(vault, signer) || (known && isRemoved(known, signer)))
      throw refused(
        `is signed by the removed key ${shortKeys([signer])}`,
        'Check `git log` for who has committed it.',
      )
    const isTrusted = signer === key.publicKey || (known !== undefined && operatorsOf(known).includes(signer))
    // Fails before the owner is asked, and before anything is written.
    revealed(site.text(layout.sharedConfig) ?? '', known ? merged(withOwn(site, known), vault) : vault)
    return { vault, needsConsent: !isTrusted, text: describe(known, vault, signer, isTrusted) }
  }
  throw refused(
    'is damaged, or is not encrypted for your operator key',
    'Send the output of `muster key show FILE` to an operator, who runs `muster operator add KEY` in their folder and commits the result.',
  )
}

function describe(known: Vault | undefined, pulled: Vault, signer: string, isTrusted: boolean): string {
  const { items } = known ? merged(known, pulled) : pulled
  const changes = Object.entries(items).flatMap(([name, { value }]) => {
    if (known?.items[name]?.value === value || /^(value|secrets\/old)\//.test(name)) return []
    return name.startsWith('operator/') ? `operator ${shortKeys([name.slice(9)])} (${value})` : name
  })
  if (changes.length === 0 && isTrusted) return ''
  const check = isTrusted
    ? ''
    : '  This copy does not know that key. Compare it with `muster key show` on its computer.\n'
  return `Changed in Git: ${layout.vault}, signed by ${isTrusted ? shortKeys([signer]) : signer}: ${changes.join(', ') || 'no key'}\n${check}`
}

function shortKeys(keys: readonly string[]): string {
  return keys.map((key) => key.slice(0, 12)).join(', ')
}
