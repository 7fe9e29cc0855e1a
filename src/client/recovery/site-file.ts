import { missingForBootstrap } from '../../agent/token-config.ts'
import { newSecret, tokenPrimitives } from '../../components/keys.ts'
import { newVoucher, renewedTerms } from '../../components/vouchers.ts'
import { readConfig, withoutJoinDelay, withSettings } from '../../config/index.ts'
import type { AccessSettings } from '../../core/model/access.ts'
import { accessOf } from '../../core/model/access.ts'
import { keysOf, rotated } from '../../core/token/key-schedule.ts'
import { formatToken } from '../../core/token/text.ts'
import type { NetworkToken } from '../../core/token/token.ts'
import { usage } from '../../errors/index.ts'
import { tokenIn, withLaterToken, withValue } from '../../os/site-config/later-token.ts'
import { secretDigest } from '../admission.ts'
import { openBackup } from '../backups.ts'
import { readOperatorKey } from '../operator.ts'
import { withSettingsOf } from '../rollout/config-settings.ts'
import type { Session } from '../session.ts'

/** The site's configuration in a backup file, for new machines. It contains the token. Throws ERR_USAGE. */
export async function backupConfig(
  session: Session,
  path: string,
  machines: number | undefined,
  backupKey: string | undefined,
): Promise<string> {
  if (machines !== undefined && !(Number.isInteger(machines) && machines > 0))
    throw usage('a site needs a whole number of machines, at least 1')
  const { siteConfig, plan } = await openBackup(session, { path }, backupKey)
  if (siteConfig === undefined) throw usage(`${path} has no configuration: its server had no site file`)
  const access = accessOf(plan.body)
  const file = await session.key()
  const key = await file.open([(await readOperatorKey(file.path)).publicKey])
  return forNewSite(
    withSettingsOf(plan.body.spec, withoutJoinDelay(siteConfig)),
    { access, key, machines, isExposed: backupKey !== undefined },
    session,
  )
}

interface NewSite {
  /** What the site trusted when the backup was taken. */
  readonly access: Pick<AccessSettings, 'secret'>
  /** The operator key at hand. A new cluster trusts only the key in its token. */
  readonly key: { readonly publicKey: string; readonly privateKeyText: string }
  readonly machines: number | undefined
  /** A key that the new site does not trust can read the token. */
  readonly isExposed?: boolean
}

/** What a file in a backup from before 0.6.0 means by leaving these out. */
const formerDefaults = {
  bootstrap: ['muster.bootstrap.auto', 'true'],
  admission: ['muster.admission', 'open'],
} as const

/** The key in the file's token may be lost or removed. Backups before 0.4.0 also have the secret of the first day. */
export function forNewSite(
  text: string,
  { access, key: { publicKey, privateKeyText }, machines, isExposed = false }: NewSite,
  session: Pick<Session, 'warn'>,
): string {
  const before = tokenIn(text)
  if (machines !== undefined && before === undefined)
    throw usage('this configuration has no token: make one with `muster token new --expect N`')
  if (before === undefined) return text
  let token: NetworkToken = before
  if (machines !== undefined) token = { ...token, bootstrap: { mode: 'expect', expect: machines } }
  if (token.operatorKey !== publicKey) {
    token = { ...token, operatorKey: publicKey }
    session.warn(
      'token-key-removed',
      `the site's token named another operator key. This one names yours, ${publicKey.slice(0, 12)}…`,
    )
  }
  if (isExposed || (access.secret !== '' && access.secret !== secretDigest(token))) {
    token = rotated(token, newSecret(), tokenPrimitives)
    session.warn(
      'token-rotated',
      "the site's token was rotated or exposed, so this file has a new one. Give all machines this same file: each run makes another token.",
    )
  }
  const { config } = readConfig([{ path: 'site.yaml', text }], 'agent')
  const implied = Object.fromEntries(
    (config ? missingForBootstrap(config, token) : []).map((key) => formerDefaults[key]),
  )
  const stated = Object.keys(implied).length === 0 ? text : withSettings(text, implied)
  const file = withLaterToken(stated, formatToken(token, tokenPrimitives))
  const voucher = config?.voucher ?? ''
  const expected = token.bootstrap !== undefined && 'expect' in token.bootstrap ? token.bootstrap.expect : 0
  const terms = renewedTerms(voucher, keysOf(token, tokenPrimitives).networkId, privateKeyText, expected)
  if (terms === undefined) return file
  session.warn(
    'not-token-key',
    `the voucher was another key's, or too small. This file has a new one, for ${terms.machines} machines until ${terms.until.toISOString().slice(0, 10)}`,
  )
  return withValue(file, voucher, newVoucher(terms))
}
