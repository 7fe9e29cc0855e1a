import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isOwnFile } from '../client/folder/site-folder.ts'
import { MusterError } from '../errors/index.ts'
import type { Invocation } from './command.ts'
import { configHome } from '../system/config-home.ts'
import { giveToCaller, makeOutput } from './image-output.ts'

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
  const given = flags.text('signing-key') ?? site?.existing('imageKey')
  if (given === undefined && site !== undefined)
    throw new MusterError('ERR_SITE_IMAGE_KEY', { path: site.path('imageKey') })
  // Machines would trust any user who has left a key here.
  const cached = [imageCache, '.cache/image']
    .map((each) => join(each, 'signing.key'))
    .find((each) => isOwnFile(each) && isOwnFile(dirname(each)))
  const path = given ?? cached ?? join(configHome(terminal.environment), 'signing.key')
  const isNew = mayCreate && given === undefined && !existsSync(path)
  if (isNew) makeOutput(dirname(path), terminal)
  signingKey(path, isNew)
  if (isNew) giveToCaller([path], terminal)
  const verb = isNew ? 'created the signing key' : 'signing with'
  const advice = cached === undefined ? 'back it up' : 'keep a copy outside the cache'
  if (given === undefined)
    terminal.stderr.write(`${verb} ${path}: ${advice}, because every upgrade needs it\n`)
  return path
}
