import { randomBytes } from 'node:crypto'
import type { OperatorKey } from '../../components/keys.ts'
import { canonicalJson } from '../../core/model/json.ts'
import { MusterError } from '../../errors/index.ts'
import { sha256 } from '../../system/sha256.ts'
import type { Vault, VaultItems } from './settings.ts'
import { layout, type SiteFolder } from './site-folder.ts'

// The items of a vault are `token`, `voucher`, `value/NAME` for other secrets, `salt`, `secrets/PATH` for a key
// file in base64, and `operator/KEY`. Two vaults merge item by item, so an older commit undoes nothing, and either side
// of a conflict in Git will do.

const removed = 'removed'

export function newVault(): Vault {
  return { id: randomBytes(16).toString('hex'), items: {} }
}

export function withItem(vault: Vault, name: string, value: string, serial: number = Date.now()): Vault {
  const before = vault.items[name]
  if (before?.value === value || isRemoval(name, before?.value)) return vault
  const item = { serial: Math.max(serial, (before?.serial ?? -1) + 1), value }
  return { ...vault, items: { ...vault.items, [name]: item } }
}

export function merged(own: Vault, other: Vault): Vault {
  const later = Object.entries(other.items).filter(([name, { serial, value }]) => {
    const held = own.items[name]
    if (held === undefined || isRemoval(name, value) !== isRemoval(name, held.value))
      return !isRemoval(name, held?.value)
    return serial > held.serial || (serial === held.serial && value > held.value)
  })
  return { id: other.id, items: { ...own.items, ...Object.fromEntries(later) } }
}

/** As in the cluster, a key that was removed never returns. */
function isRemoval(name: string, value: string | undefined): boolean {
  return name.startsWith('operator/') && value === removed
}

export function withOperator(vault: Vault, key: string, isMember: boolean): Vault {
  const changed = withItem(vault, `operator/${key}`, isMember ? 'member' : removed)
  // With the salt, a removed operator could test guesses against the names of later values.
  return isMember || changed === vault ? changed : withItem(changed, 'salt', newVault().id)
}

export function operatorsOf({ items }: Vault): readonly string[] {
  return Object.entries(items).flatMap(([name, { value }]) =>
    name.startsWith('operator/') && value !== removed ? name.slice('operator/'.length) : [],
  )
}

export function isRemoved({ items }: Vault, key: string): boolean {
  return items[`operator/${key}`]?.value === removed
}

/** Notes who may open the folder's secrets from now on. The next synchronisation encrypts them again. */
export function changeOperators(site: SiteFolder, keys: readonly string[], isMember: boolean): Promise<void> {
  return site.locked(async () => {
    const { vault } = site.local()
    if (vault)
      await site.changeLocal({ vault: keys.reduce((all, key) => withOperator(all, key, isMember), vault) })
  })
}

export function digestOf(content: string | VaultItems): string {
  return sha256(Buffer.from(typeof content === 'string' ? content : canonicalJson(content)))
}

export async function sealVault(vault: Vault, key: OperatorKey): Promise<string> {
  const { sealForOperators } = await import('../../components/vault.ts')
  return sealForOperators(vault, key, operatorsOf(vault))
}

/** Undefined if this key does not open it. */
export async function openVault(
  sealed: string,
  key: OperatorKey,
): Promise<{ readonly vault: Vault; readonly signer: string } | undefined> {
  const opened = await (await import('../../components/vault.ts')).openAsOperator(sealed, key)
  if (opened === undefined) return undefined
  const { id, items } = opened.content as Partial<Vault>
  const isValid = ([name, item]: readonly [string, VaultItems[string] | null]): boolean =>
    Number.isSafeInteger(item?.serial) &&
    typeof item?.value === 'string' &&
    /^(token|voucher|salt|value\/\w+|operator\/[\da-f]{64}|secrets(\/[\w-][\w.-]*)+)$/.test(name)
  if (typeof id !== 'string' || !items || !Object.entries(items).every(isValid))
    throw new MusterError('ERR_SITE_GIT', {
      detail: `${layout.vault} has a content that this muster does not know`,
      remedy: 'Upgrade muster on this computer.',
    })
  return { vault: { id, items }, signer: opened.signer }
}

export function shortKeys(keys: readonly string[]): string {
  return keys.map((key) => key.slice(0, 12)).join(', ')
}
