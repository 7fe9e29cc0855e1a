import { z } from 'zod'
import { text } from './fields.ts'

/** Kairos' `install.registry-auth` and `upgrade.registry-auth`. */
export interface RegistryAuthBlock {
  username?: string | undefined
  password?: string | undefined
  auth?: string | undefined
  'identity-token'?: string | undefined
  file?: string | undefined
}

/** Also the schema of the file that `file` names. */
export const registryAuthSchema: z.ZodType<RegistryAuthBlock> = z.strictObject({
  username: text('User name, with `password`.'),
  password: text('Password or access token.'),
  auth: text('`USER:PASSWORD` in base64.'),
  'identity-token': text('An OAuth 2 refresh token.'),
  file: text('Path of a YAML file on the machine that has the other keys.'),
})

/** Why the keys do not make one login. Undefined if they do, or if there are none. */
export function registryAuthFault(block: RegistryAuthBlock): string | undefined {
  const { username, password, auth, file } = block
  if (
    [username ?? password, auth, block['identity-token'], file].filter((each) => each !== undefined).length >
    1
  )
    return 'has several logins'
  if (username === undefined && password !== undefined) return 'has a `password` without a `username`'
  if (auth !== undefined && !/^[^:]+:/.test(Buffer.from(auth, 'base64').toString()))
    return 'has an `auth` that is not `USER:PASSWORD` in base64'
  if (file?.startsWith('/') === false) return 'has a `file` that is not an absolute path'
  return username !== undefined && password === undefined
    ? 'has a `username` without a `password`'
    : undefined
}
