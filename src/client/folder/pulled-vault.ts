import { type OperatorKey, readOperatorKey } from '../../components/keys.ts'
import { MusterError } from '../../errors/index.ts'
import { networkOf } from '../../os/site-config/later-token.ts'
import { textInGit } from './git.ts'
import type { KeptKeys } from './kept-keys.ts'
import type { Vault } from './settings.ts'
import { layout, refuseConflict, type SiteFolder } from './site-folder.ts'
import { ownConfig } from './tokens.ts'
import { digestOf, isRemoved, merged, openVault, operatorsOf, shortKeys } from './vault.ts'

// Opens the vaults that other copies have written, and decides which of them count.

export interface KeyHolder {
  /** Paths of the operator keys to try. */
  readonly keys: () => readonly string[]
  readonly passphrase: (path: string) => Promise<string>
  readonly kept: KeptKeys
}

export interface Pulled {
  /** All of them, merged. */
  readonly vault: Vault
  /** Digests of the file in the folder, and of its items, if it is new to this copy. */
  readonly sealed: { readonly file: string; readonly items: string } | undefined
  /** What they change. */
  readonly text: string
  readonly needsConsent: boolean
}

interface Opened {
  readonly vault: Vault
  readonly signer: string
  readonly isOwn: boolean
}

/** What opens each of the keys that are wanted. */
export async function keysAtHand(
  user: KeyHolder,
  isWanted: (publicKey: string) => boolean,
): Promise<readonly (() => Promise<OperatorKey>)[]> {
  const keys = user.keys().map(async (path) => {
    const stored = await readOperatorKey(path).catch(() => undefined)
    return stored && isWanted(stored.publicKey) ? [() => stored.open(() => user.passphrase(path))] : []
  })
  return (await Promise.all(keys)).flat()
}

/**
 * Undefined if there is nothing new. Throws ERR_SITE_CLONE, ERR_SITE_CONFLICT, ERR_SITE_GIT, ERR_PASSPHRASE.
 * @param commits those that are new to this copy. One may have the side of a conflict that was dropped.
 */
export async function readPulled(
  site: SiteFolder,
  commits: readonly string[],
  user: KeyHolder,
): Promise<Pulled | undefined> {
  const { vault: known, sealed: last, opened: before = [] } = site.local()
  const text = site.text(layout.vault)
  refuseConflict(site.path('vault'), text)
  const refused = (detail: string, remedy: string): MusterError => {
    const rewrite = known ? ` If you delete ${layout.vault}, muster writes it again from this copy.` : ''
    return new MusterError('ERR_SITE_GIT', { detail: `${layout.vault} ${detail}`, remedy: remedy + rewrite })
  }
  if (text === undefined && known === undefined)
    throw refused('is missing', 'Commit it in the copy that has it, and pull.')
  const isNew = text !== undefined && digestOf(text) !== last?.file
  const ofCommits = known
    ? commits.flatMap((commit) => textInGit(site.directory, layout.vault, commit) ?? [])
    : []
  const others = [...new Set(ofCommits)].filter((each) => each !== text && !before.includes(digestOf(each)))
  if (!isNew && others.length === 0) return undefined
  const keys = (await keysAtHand(user, () => true)).map(lazily)
  if (keys.length === 0) throw new MusterError('ERR_SITE_CLONE', { path: site.path('operatorKey') })
  const network =
    networkOf(known?.items['token']?.value ?? ownConfig(site)?.token ?? '') ?? site.settings().network
  const isOfSite = ({ vault }: Opened): boolean =>
    vault.id === known?.id ||
    network === undefined ||
    network === networkOf(vault.items['token']?.value ?? '')
  const current = isNew ? await openWith(keys, text) : undefined
  if (isNew && current === undefined)
    throw refused(
      'is damaged, or is not encrypted for your operator key',
      'Send the output of `muster key show FILE` to an operator, who runs `muster operator add KEY` in their folder and commits the result. Without one, `MUSTER_SITE= muster config site --host admin@ADDRESS` prints the file for a new folder.',
    )
  if (current && !isOfSite(current))
    throw refused('belongs to another site', 'Check `git log` for who has put it here.')
  const isTrusted = ({ signer, isOwn }: Opened): boolean =>
    isOwn || (known !== undefined && operatorsOf(known).includes(signer))
  const earlier: Opened[] = []
  // Git may have reset the file, and cleaned away what this copy knew.
  const kept = current && !known ? await user.kept.vault(site, current.vault.id) : undefined
  for (const each of others.concat(kept ?? [])) {
    const opened = await openWith(keys, each)
    if (opened && isOfSite(opened) && isTrusted(opened)) earlier.push(opened)
  }
  const all = [known, current?.vault, ...earlier.map(({ vault }) => vault)]
  const isBarred = ({ signer }: Opened): boolean => all.some((vault) => vault && isRemoved(vault, signer))
  if (current && isBarred(current))
    throw refused(
      `is signed by the removed key ${shortKeys([current.signer])}`,
      'Check `git log` for who has committed it.',
    )
  const counted = [...earlier.filter((each) => !isBarred(each)), ...(current ? [current] : [])]
  if (counted.length === 0) return undefined
  const vault = counted.map((each) => each.vault).reduce((sum, each) => merged(sum, each))
  const stranger = current && !isTrusted(current) ? current.signer : undefined
  return {
    vault: { ...vault, id: (current?.vault ?? known)!.id },
    sealed: current && { file: digestOf(text!), items: digestOf(current.vault.items) },
    text: describe(
      known,
      vault,
      stranger ?? shortKeys([...new Set(counted.map(({ signer }) => signer))]),
      stranger === undefined,
    ),
    needsConsent: stranger !== undefined,
  }
}

/** Opens a key only when it is needed, and only once. */
function lazily(open: () => Promise<OperatorKey>): () => Promise<OperatorKey> {
  let key: Promise<OperatorKey> | undefined
  return () => (key ??= open())
}

async function openWith(
  keys: readonly (() => Promise<OperatorKey>)[],
  sealed: string,
): Promise<Opened | undefined> {
  for (const open of keys) {
    const key = await open()
    const opened = await openVault(sealed, key)
    if (opened) return { ...opened, isOwn: opened.signer === key.publicKey }
  }
  return undefined
}

function describe(known: Vault | undefined, pulled: Vault, signers: string, isTrusted: boolean): string {
  const { items } = known ? merged(known, pulled) : pulled
  const changes = Object.entries(items).flatMap(([name, { value }]) => {
    if (known?.items[name]?.value === value || /^(value\/|secrets\/old\/|salt$)/.test(name)) return []
    return name.startsWith('operator/')
      ? `operator ${shortKeys([name.slice('operator/'.length)])} (${value})`
      : name
  })
  if (changes.length === 0 && isTrusted) return ''
  const check = isTrusted
    ? ''
    : '  This copy does not know that key. Compare it with `muster key show` on its computer.\n'
  return `Changed in Git: ${layout.vault}, signed by ${signers}: ${changes.join(', ') || 'no key'}\n${check}`
}
