import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parse } from 'yaml'
import { type RegistryAuthBlock, registryAuthFault, registryAuthSchema } from '../../config/index.ts'
import { orElse } from '../../core/model/or-else.ts'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { type Credentials, decodeLogin, endpointOf, type RegistryAccess } from '../registry/access.ts'
import { canonicalHost, parseReference } from '../registry/reference.ts'

/** The same access, with the login of `registry-auth` for the registry of this image, and for no mirror or other host. */
export function withRegistryAuth(
  access: RegistryAccess,
  image: string,
  block: RegistryAuthBlock,
  root: string,
): RegistryAccess {
  const own = canonicalHost(new URL(endpointOf(parseReference(image)).url).host)
  return {
    ...access,
    credentialsOf: async (host, repository) =>
      (canonicalHost(host) === own ? await loginOf(block, root) : undefined) ??
      access.credentialsOf(host, repository),
  }
}

/** Throws ERR_REGISTRY_SETTINGS. */
async function loginOf(block: RegistryAuthBlock, root: string): Promise<Credentials | undefined> {
  const { username, password = '', auth, 'identity-token': identityToken, file: path } = block
  if (username !== undefined) return { username, password }
  if (auth !== undefined) return decodeLogin(auth)
  if (path === undefined) return identityToken === undefined ? undefined : { identityToken }
  const unusable = (detail: string): MusterError => new MusterError('ERR_REGISTRY_SETTINGS', { path, detail })
  const text = await readFile(join(root, path), 'utf8').catch((error: unknown) => {
    throw unusable(describeErrno(error))
  })
  // The parser's own messages quote the text.
  const values: unknown = orElse(() => parse(text, { schema: 'failsafe', logLevel: 'error' }), undefined)
  const inner = registryAuthSchema.safeParse(values).data ?? {}
  const isUsable = inner.file === undefined && registryAuthFault(inner) === undefined
  const login = isUsable ? await loginOf(inner, root) : undefined
  if (login === undefined)
    throw unusable('it must have `username` and `password`, `auth`, or `identity-token`')
  return login
}
