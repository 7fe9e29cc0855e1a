import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AccessResource } from '../../api/resources.ts'
import { tokenOf, tokenPrimitives } from '../../components/keys.ts'
import { newVoucher, renewedTerms } from '../../components/vouchers.ts'
import { rotated } from '../../core/token/key-schedule.ts'
import { formatToken } from '../../core/token/text.ts'
import type { NetworkToken } from '../../core/token/token.ts'
import { canonical } from '../../os/site-config/later-token.ts'
import { exists, writeDurably } from '../../system/files.ts'
import { secretDigest } from '../admission.ts'
import { readOperatorKey } from '../operator.ts'
import { hasCluster } from './cluster.ts'
import { isTokenOf, saveSecrets } from './config.ts'
import { layout, type SiteFolder } from './site-folder.ts'
import { readPending, usableConfig, writePending } from './tokens.ts'
import { changeOperators } from './vault.ts'

/** What one node reports. It may lag or lie, so the folder takes no older token from it, and no key that the owner lacks. */
export interface NodeReport {
  readonly access: AccessResource
  readonly token: string
}

export interface FolderUser {
  readonly passphrase: (path: string) => Promise<string>
  readonly print: (line: string) => void
}

/** Brings the folder's token, operator key and voucher up to date. It can be repeated after a failure at any point. */
export async function updateFolder(site: SiteFolder, report: NodeReport, user: FolderUser): Promise<void> {
  const { access } = report
  if (!isTokenOf(site, report.token)) return
  const pending = await readPending(site)
  const config = usableConfig(site)
  const [own, reported] = [tokenOf(config.token), tokenOf(report.token)]
  const taken = pending.tokens.findIndex((each) => secretDigest(tokenOf(each)) === secretDigest(reported))
  let token = taken === -1 ? laterToken(own, reported, access, user) : tokenOf(pending.tokens[taken]!)
  const { operators } = access.inForce ?? access
  const isRemoved = (key: string): boolean =>
    access.revoked?.keys.includes(key) === true || (pending.isOpen && !operators.includes(key))
  if (isRemoved((await publicKeyIn(site.path('operatorKey'))) ?? own.operatorKey))
    await replaceKey(site, pending.signer, operators, user)
  const held = await publicKeyIn(site.path('operatorKey'))
  // A node can only take keys away, and not the last one.
  await changeOperators(site, access.revoked?.keys.filter((key) => key !== held) ?? [], false)
  if (isRemoved(token.operatorKey) && held !== undefined && operators.includes(held)) {
    if (access.admission === 'open' || held === reported.operatorKey) token = { ...token, operatorKey: held }
    else
      user.print(
        `warning: the token in ${layout.config} names a removed key. Replace it with that of \`muster token show\`.`,
      )
  }
  const text = formatToken(token, tokenPrimitives)
  if (text !== canonical(config.token)) {
    // Under the signer's path, the passphrase may be known already.
    const isCopy = pending.signer !== undefined && (await publicKeyIn(pending.signer)) === held
    const keyPath = isCopy ? pending.signer : site.path('operatorKey')
    const isNewKey = token.operatorKey !== own.operatorKey && token.operatorKey === held
    const voucher = isNewKey ? await signedAgain(keyPath, config.voucher, access, user) : undefined
    await saveSecrets(site, { token: text, voucher })
    user.print(`${layout.config} has the new token. Run \`muster iso\` before you install another machine.`)
  }
  // Another command may have added a token meanwhile.
  const outdated = pending.tokens.slice(0, taken + 1)
  const tokens = (await readPending(site)).tokens.filter((each) => !outdated.includes(each))
  await writePending(site, { ...pending, tokens, isOpen: pending.isOpen && access.serial > access.applied })
}

/** Whether the site runs, and the folder's token names another operator key than this one. */
export async function lacksTokenKey(site: SiteFolder, keyPath: string): Promise<boolean> {
  return hasCluster(site) && (await publicKeyIn(keyPath)) !== tokenOf(usableConfig(site).token).operatorKey
}

/** For after a key has admitted all nodes: a new machine trusts only those that the key in its token has admitted. */
export async function nameKeyInToken(site: SiteFolder, keyPath: string): Promise<void> {
  const [token, operatorKey] = [tokenOf(usableConfig(site).token), await publicKeyIn(keyPath)]
  if (operatorKey !== undefined && operatorKey !== token.operatorKey)
    await saveSecrets(site, { token: formatToken({ ...token, operatorKey }, tokenPrimitives) })
}

/** Follows a rotation that was made elsewhere. */
function laterToken(
  own: NetworkToken,
  reported: NetworkToken,
  { revoked }: AccessResource,
  user: FolderUser,
): NetworkToken {
  if (secretDigest(own) === secretDigest(reported)) return own
  if (revoked?.secrets.includes(secretDigest(own))) return rotated(own, reported.secret, tokenPrimitives)
  user.print(
    `warning: this node has another token than ${layout.config}. If it was rotated elsewhere, copy it from \`muster token show\`.`,
  )
  return own
}

async function publicKeyIn(path: string): Promise<string | undefined> {
  return (await readOperatorKey(path).catch(() => undefined))?.publicKey
}

/** The removed key stays where it is, because it opens older backups. */
async function replaceKey(
  site: SiteFolder,
  signer: string | undefined,
  operators: readonly string[],
  { print }: FolderUser,
): Promise<void> {
  const key = signer && (await publicKeyIn(signer))
  if (signer === undefined || key === undefined || !operators.includes(key))
    return print(
      "warning: this folder's operator key was removed. Name a valid one with `muster site accept --operator-key FILE`.",
    )
  const operatorKey = `secrets/operator-${key.slice(0, 12)}.key`
  const path = join(site.directory, operatorKey)
  if (!(await exists(path))) await writeDurably(path, await readFile(signer), 0o600)
  await site.useOperatorKey(path)
  await changeOperators(site, [key], true)
  return print(`This folder signs with ${operatorKey}, a copy of ${signer}.`)
}

/** A voucher with the same terms, of this key. */
async function signedAgain(
  path: string,
  voucher: string,
  { networkId }: AccessResource,
  user: FolderUser,
): Promise<string | undefined> {
  if (voucher === '') return undefined
  const { privateKeyText } = await (await readOperatorKey(path)).open(() => user.passphrase(path))
  const terms = renewedTerms(voucher, networkId, privateKeyText, 0)
  return terms && newVoucher(terms)
}
