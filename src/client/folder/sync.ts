import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { messageOf } from '../../errors/index.ts'
import { mergeAppSecrets } from './apps.ts'
import { commitsAfter, exclude } from './git.ts'
import { readIncoming } from './incoming.ts'
import { withKeyFiles, writeKeyFiles } from './keys.ts'
import { type KeyHolder, keysAtHand, type Pulled, readPulled } from './pulled-vault.ts'
import { noteCommits, noteTexts } from './seen.ts'
import type { Vault } from './settings.ts'
import { hidden, updateOwnConfig, withCommands } from './shared-config.ts'
import { layout, type SiteFolder } from './site-folder.ts'
import { ownConfig } from './tokens.ts'
import { digestOf, merged, operatorsOf, sealVault, shortKeys } from './vault.ts'

// Runs before and after every command that uses a folder. It takes in what Git has brought, and gives Git what has changed
// here. Each step can be repeated after an interruption.

export interface SyncUser extends KeyHolder {
  readonly print: (line: string) => void
  /** What is printed goes to a person, and into no log. */
  readonly isAtTerminal: boolean
  /** Shows changes, and throws unless the owner accepts them. */
  readonly consent: (text: string) => Promise<void>
}

/** Throws ERR_SITE_CLONE, ERR_SITE_CONFLICT, ERR_SITE_GIT, ERR_SITE_FOLDER, ERR_PASSPHRASE, and what `consent` throws. */
export function syncFolder(site: SiteFolder, user: SyncUser): Promise<void> {
  return site.locked(async () => {
    await mergeAppSecrets(site, user.print)
    const { directory } = site
    const { commit, acceptedAt } = site.local()
    const incoming = readIncoming(site)
    const shared = [layout.sharedConfig, layout.vault, layout.apps]
    const commits = incoming.isInGit ? commitsAfter(directory, commit, shared) : []
    const pulled = await readPulled(site, commits, user)
    const vaults = [site.local().vault, pulled?.vault].filter((each) => each !== undefined)
    const changes = user.isAtTerminal ? withCommands(incoming.text, site, vaults) : incoming.text
    const text = changes + (pulled?.text ?? '')
    if (incoming.needsConsent || pulled?.needsConsent) await user.consent(text)
    else if (text !== '') user.print(text.trimEnd())
    await unlessReadOnly(async () => {
      await protectSecrets(site, incoming.isInGit && (acceptedAt === undefined || commits.length > 0))
      await site.changeLocal(incoming.accepted)
    })
    await exchange(site, user, pulled)
    await user.kept.keepOperatorKey(site).catch((error: unknown) => warnOfCopy(user, error))
    await unlessReadOnly(async () => {
      await noteTexts(site)
      await noteCommits(site, commits)
    })
  })
}

/** Changes with every file that a synchronisation reads. */
export function stampOf({ directory }: SiteFolder): string {
  const below = (name: string): readonly string[] =>
    orElse(() => readdirSync(join(directory, name), { recursive: name !== '' }), []).map((each) =>
      join(name, String(each)),
    )
  const names = ['', layout.secrets, layout.apps].flatMap(below)
  const stamps = names.map((name) => {
    const file = orElse(() => statSync(join(directory, name)), undefined)
    return file?.isFile() ? `${name} ${file.ino} ${file.size} ${file.ctimeMs}` : name
  })
  return stamps.join('\n')
}

function warnOfCopy({ print, kept }: SyncUser, error: unknown): void {
  print(
    `warning: ${kept.directory} has no copy of the keys that \`git clean\` would delete. ${messageOf(error)}`,
  )
}

/** A read-only folder works as long as Git brings nothing new. */
function unlessReadOnly(work: () => Promise<void>): Promise<void> {
  return work().catch(() => undefined)
}

/** A commit or another branch can take the folder's .gitignore away, but not these. */
async function protectSecrets(site: SiteFolder, hasNewCommits: boolean): Promise<void> {
  const name = `${layout.secrets}/${layout.ignored}`
  if (site.text(name) !== '*\n') await site.writeFile(name, '*\n')
  if (hasNewCommits) exclude(site.directory, [layout.config, layout.output, layout.nodes])
}

async function exchange(site: SiteFolder, user: SyncUser, pulled: Pulled | undefined): Promise<void> {
  const known = site.local().vault
  // What a new copy has already counts only where the vault has nothing.
  const own = known ? withOwn(site, known) : withOwn(site, { id: pulled!.vault.id, items: {} }, 0)
  let vault = pulled ? merged(own, pulled.vault) : own
  // The files come first. Otherwise their old content would count as a new edit after an interruption.
  await writeKeyFiles(site, vault, known)
  try {
    await updateOwnConfig(site, vault, user.print)
  } catch (error) {
    if (known) await site.changeLocal({ vault: own })
    throw error
  }
  vault = withOwn(site, vault)
  await site.changeLocal({ vault })
  if (pulled?.sealed) await noteSealed(site, pulled.sealed)
  await publish(site, vault, user).catch((error: unknown) =>
    user.print(`warning: Git does not have this folder's latest changes yet. ${messageOf(error)}`),
  )
}

const openedMax = 50

function noteSealed(site: SiteFolder, sealed: NonNullable<Pulled['sealed']>): Promise<void> {
  return site.changeLocal({ sealed, opened: [...(site.local().opened ?? []), sealed.file].slice(-openedMax) })
}

function withOwn(site: SiteFolder, vault: Vault, serial?: number): Vault {
  const own = ownConfig(site)
  return withKeyFiles(site, own ? hidden(own, vault, serial).vault : vault, serial)
}

/** The configuration follows the vault, so that it never names a secret that the others lack. */
async function publish(site: SiteFolder, vault: Vault, user: SyncUser): Promise<void> {
  const written: string[] = []
  const operators = operatorsOf(vault)
  // The site has no operator key, so nobody could open the vault.
  if (operators.length === 0) return
  if (site.existing('vault') === undefined || site.local().sealed?.items !== digestOf(vault.items)) {
    const [key] = await keysAtHand(user, (publicKey) => operators.includes(publicKey))
    if (key === undefined) throw new Error(`None of the operator keys of ${layout.vault} is at hand.`)
    const sealed = await sealVault(vault, await key())
    await user.kept.keepVault(site, vault.id, sealed).catch((error: unknown) => warnOfCopy(user, error))
    await site.write('vault', sealed)
    await noteSealed(site, { file: digestOf(sealed), items: digestOf(vault.items) })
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
