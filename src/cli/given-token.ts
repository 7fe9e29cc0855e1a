import type { AgentConfig } from '../config/index.ts'
import type { NetworkToken } from '../core/token/token.ts'
import { MusterError } from '../errors/index.ts'
import { readGivenBytes, savedText, textOfBytes } from '../system/saved-text.ts'
import { usage } from './arguments.ts'
import type { Flag, Invocation } from './command.ts'

/** Flags of a command that needs a site's token on a computer that is not a node. */
export const tokenFlags: Readonly<Record<'config' | 'token-file', Flag>> = {
  config: {
    type: 'string',
    short: 'c',
    inSite: (site, typed) => (typed.isSet('token-file') ? undefined : site.path('config')),
    value: 'FILE',
    summary: "the site's configuration, which contains the token",
  },
  'token-file': { type: 'string', value: 'FILE', summary: 'a file with the token alone, or - for stdin' },
}

/** The token that the flags name, and the configuration if it is in one. Throws ERR_USAGE, ERR_CONFIG_* and ERR_TOKEN_*. */
export async function givenToken({
  flags,
  terminal,
}: Invocation): Promise<{ readonly token: NetworkToken; readonly config: AgentConfig | undefined }> {
  const [configPath, tokenPath] = [flags.text('config'), flags.text('token-file')]
  const path = configPath ?? tokenPath
  if (path === undefined || (configPath !== undefined && tokenPath !== undefined))
    throw usage('pass either --config FILE or --token-file FILE')
  const { loadToken, tokenOf } = await import('../agent/token-config.ts')
  const bytes = await readGivenBytes(path, terminal.stdin)
  if (configPath === undefined) return { token: tokenOf(textOfBytes(path, bytes)), config: undefined }
  const { formatDiagnostic, readConfig } = await import('../config/index.ts')
  const { config, diagnostics } = readConfig([{ path, ...savedText(bytes) }], 'agent')
  if (config !== undefined) return { token: loadToken(config, ''), config }
  const errors = diagnostics.filter(({ severity }) => severity === 'error')
  for (const each of errors) terminal.stderr.write(`${formatDiagnostic(each, { colour: false })}\n`)
  throw new MusterError('ERR_CONFIG_INVALID', { count: errors.length })
}
