import { digest, newSecret, tokenPrimitives } from '../../components/keys.ts'
import { readConfig } from '../../config/index.ts'
import type { AccessSettings } from '../../core/model/access.ts'
import { accessOf } from '../../core/model/access.ts'
import { rotated } from '../../core/token/key-schedule.ts'
import { formatToken } from '../../core/token/text.ts'
import type { NetworkToken } from '../../core/token/token.ts'
import { tokenIn, withToken } from '../../site-config/site-config.ts'
import { openBackup } from '../backups.ts'
import { usage } from '../input.ts'
import { readOperatorKey } from '../operator.ts'
import type { Session } from '../session.ts'

/** The site's configuration in a backup file, for new machines. It contains the token. Throws ERR_USAGE. */
export async function backupConfig(
  session: Session,
  path: string,
  machines: number | undefined,
): Promise<string> {
  if (machines !== undefined && !(Number.isInteger(machines) && machines > 0))
    throw usage('a site needs a whole number of machines, at least 1')
  const { siteConfig, plan } = await openBackup(session, { path })
  if (siteConfig === undefined) throw usage(`${path} has no configuration: its server had no site file`)
  const { publicKey } = await readOperatorKey((await session.key()).path)
  return forNewSite(siteConfig, { access: accessOf(plan.body), publicKey, machines }, session)
}

interface NewSite {
  /** What the site trusted when the backup was taken. */
  readonly access: Pick<AccessSettings, 'operators' | 'secret'>
  /** The operator key at hand. A new cluster trusts only the key in its token. */
  readonly publicKey: string
  readonly machines: number | undefined
}

/** A site's file keeps the token of its first day, whose key may have been removed and whose secret rotated since. */
export function forNewSite(
  text: string,
  { access, publicKey, machines }: NewSite,
  session: Pick<Session, 'warn'>,
): string {
  const before = tokenIn(text)
  if (machines !== undefined && before === undefined)
    throw usage('this configuration has no token: make one with `muster token new --expect N`')
  if (before === undefined) return text
  let token: NetworkToken = before
  if (machines !== undefined) token = { ...token, bootstrap: { mode: 'expect', expect: machines } }
  if (!access.operators.includes(token.operatorKey)) {
    token = { ...token, operatorKey: publicKey }
    const hasVoucher = readConfig([{ path: 'site.yaml', text }], 'agent').config?.voucher !== undefined
    const remedy = hasVoucher
      ? ' Replace the voucher too (`muster voucher new --token-file`), or admit the machines.'
      : ''
    session.warn(
      'token-key-removed',
      `the site's token named a key that was removed, so this one names ${publicKey.slice(0, 12)}….${remedy}`,
    )
  }
  const written = digest('muster/secret/1', { secret: Buffer.from(token.secret).toString('hex') })
  if (access.secret !== '' && access.secret !== written) {
    token = rotated(token, newSecret(), tokenPrimitives)
    session.warn(
      'token-rotated',
      "the site's token had been rotated, so this file has a new one. Give all machines this same file: each run makes another token.",
    )
  }
  if (token === before) return text
  return withToken(text, formatToken(token, tokenPrimitives))
}
