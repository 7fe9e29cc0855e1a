import { join } from 'node:path'
import { tokenPrimitives } from '../../../components/keys.ts'
import { type TokenChange, tokenChangeFile, withLaterToken } from '../../../components/site-config.ts'
import { siteText } from '../../../config/index.ts'
import { hex } from '../../../core/model/bytes.ts'
import { trustOf } from '../../../core/model/trust.ts'
import { unconfirmedAtStart } from '../../../core/token/secrets.ts'
import { formatToken } from '../../../core/token/text.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import { presentToken } from '../../api/present-access.ts'
import type { Context, Serving } from '../../runtime/feature.ts'

export interface TokenFeature extends Serving<'token'> {
  /** The site's configuration as new machines need it: with the current token. */
  siteConfig(): Promise<string | undefined>
}

/** A configuration keeps the token of its first day. This gives the current one to backups and to a factory reset. */
export function tokenFeature(context: Context): TokenFeature {
  const { token, view, glance, crypto, ownConfig, root, config } = context
  const cache = new JsonCache<TokenChange>(join(root, config.stateDirectory, tokenChangeFile))
  const from = formatToken(token, tokenPrimitives)
  const configured = hex(token.secret)
  const digestOf = (secret = ''): string => crypto.digest('muster/secret/1', { secret })
  // A token that was put there after the node had joined may be newer than the node's plan.
  const mayBeNewer =
    token.network !== undefined &&
    unconfirmedAtStart(context.stored.values.secrets, configured) === configured
  let savedUnder = ''
  const reconcile = async (): Promise<void> => {
    const { hash, newest } = glance().chain
    if (newest === undefined || hash === savedUnder) return
    const { secret, revoked } = trustOf(newest.plan.body)
    if (secret !== '' && secret !== digestOf(view().secrets[0])) return
    savedUnder = hash
    const to = presentToken(view(), token).token
    const isKnown = [secret, ...revoked.secrets].includes(digestOf(configured))
    if (to !== from && (isKnown || !mayBeNewer)) await cache.save({ from, to })
  }
  return {
    controllers: [{ name: 'token', everyMs: 1_000, reconcile }],
    routes: { 'GET /v1/token': () => presentToken(view(), token) },
    siteConfig: async () => {
      const file = await ownConfig.site.own()
      return file && withLaterToken(siteText(file.text), presentToken(view(), token).token)
    },
  }
}
