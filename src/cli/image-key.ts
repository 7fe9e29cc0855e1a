import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { MusterError } from '../errors/index.ts'
import type { Invocation } from './command.ts'

/** The key that signs this user's images outside a site folder. */
export function userKeyPath(environment: Invocation['terminal']['environment']): string {
  const home = environment['XDG_CONFIG_HOME'] || join(environment['HOME'] || homedir(), '.config')
  return join(home, 'muster', 'signing.key')
}

/**
 * Path of the key that signs an image: that of the flag, of the site, of a checkout's cache, or of the user. Only the
 * last is ever created. Throws ERR_IMAGE_KEY, ERR_SITE_IMAGE_KEY.
 */
export async function imageKeyPath(
  { flags, site, terminal }: Invocation,
  mayCreate: boolean,
): Promise<string> {
  const { signingKey } = await import('../os/image/signing.ts')
  const { imageCache } = await import('../os/image/kit.ts')
  const given = flags.text('key') ?? site?.existing('imageKey')
  if (given === undefined && site !== undefined)
    throw new MusterError('ERR_SITE_IMAGE_KEY', { path: site.path('imageKey') })
  const cached = [imageCache, '.cache/image'].map((each) => join(each, 'signing.key')).find(existsSync)
  const own = userKeyPath(terminal.environment)
  const path = given ?? cached ?? own
  const verb = existsSync(path) ? 'signing with' : 'created the signing key'
  signingKey(path, mayCreate && given === undefined)
  const advice = cached === undefined ? 'back it up' : 'keep a copy outside the cache'
  if (given === undefined)
    terminal.stderr.write(`${verb} ${path}: ${advice}, because every upgrade needs it\n`)
  return path
}
