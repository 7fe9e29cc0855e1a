import { existsSync } from 'node:fs'
import type { ChangeResult } from '../client/types.ts'
import { type ExitCode, messageOf, MusterError } from '../errors/index.ts'
import { clientOf, optionsOf } from './agent-access.ts'
import type { Flag, Invocation } from './command.ts'
import { printingNewToken } from './new-token.ts'
import { reportOutcome } from './outcome.ts'

// A revocation ends all that the machine or the person held (docs/reference/keys.md): first its own key, then the token, and
// then the keys that it shared with the site.

export const keepKeysFlag: Readonly<Record<'keep-keys', Flag>> = {
  'keep-keys': {
    type: 'boolean',
    summary: 'its secrets are not exposed: keep the keys of Kubernetes and of the folder',
  },
}

/** `muster node ban`. Throws ERR_PENDING. */
export async function banNodes(invocation: Invocation): Promise<ExitCode> {
  const { words, flags, terminal } = invocation
  const client = await clientOf(invocation)
  const { items } = await client.nodes(optionsOf(invocation))
  const ids: string[] = []
  const result = await printingNewToken(invocation, (options) =>
    client.ban(words, {
      ...options,
      force: flags.isSet('force'),
      onEvent: (event) => {
        if (event.type === 'banned') ids.push(event.node.nodeId)
        options.onEvent?.(event)
      },
    }),
  )
  if (result.applied) terminal.stderr.write(`${words.join(', ')}: banned\n`)
  const code = reportRotation(invocation, result)
  if (flags.isSet('keep-keys')) return code
  // A node that was removed keeps its name in the plan. A pending one has only the token.
  const { banned } = await client.access(optionsOf(invocation))
  const holders = [...items.filter(({ role }) => role !== ''), ...banned.filter(({ name }) => name !== '')]
  return holders.some(({ nodeId }) => ids.includes(nodeId))
    ? replaceSharedKeys(invocation, code, ['apps'])
    : code
}

/** What follows `muster operator remove`. Throws ERR_PENDING. */
export async function afterKeyRemoval(invocation: Invocation): Promise<ExitCode> {
  const client = await clientOf(invocation)
  const result = await printingNewToken(invocation, (options) => client.rotateToken(options)).catch(
    unfinished(invocation, 'the token may still be valid', 'Run the command again.'),
  )
  const code = reportRotation(invocation, result)
  return invocation.flags.isSet('keep-keys')
    ? code
    : replaceSharedKeys(invocation, code, ['image', 'release', 'apps'])
}

export function reportRotation(invocation: Invocation, result: ChangeResult): ExitCode {
  return reportOutcome(
    invocation,
    result,
    invocation.site?.existing('pending')
      ? 'The token is rotated.'
      : 'The old token is no longer valid. Put the new one into the configuration and install media of new machines.\nExisting nodes already have it, whatever their configuration says.',
  )
}

/** @param code how the rotation has ended: new keys must not travel under the old token */
async function replaceSharedKeys(
  invocation: Invocation,
  code: ExitCode,
  kinds: readonly ('image' | 'release' | 'apps')[],
): Promise<ExitCode> {
  const { site, terminal } = invocation
  if (code !== 0) {
    terminal.stderr.write(
      'The other keys are not replaced yet. Run the command again once the token is rotated.\n',
    )
    return code
  }
  if (site?.local().vault !== undefined) {
    const words = kinds.filter((kind) => existsSync(site.path(`${kind}Key`)))
    await (await import('./site-sharing.ts')).replaceKeys({ ...invocation, words }, site)
  }
  const client = await clientOf(invocation)
  const isReplaced = await client
    .replaceExposedKeys(optionsOf(invocation))
    .catch(unfinished(invocation, 'the old keys may still open Kubernetes', 'Run `muster rekey`.'))
  if (isReplaced)
    terminal.stderr.write(
      'Kubernetes has new keys. Run `muster kubeconfig --merge`, and change the passwords in your Secrets and in the configuration.\n',
    )
  return 0
}

function unfinished({ signal }: Invocation, risk: string, remedy: string): (error: unknown) => never {
  return (error) => {
    const cause = signal.aborted ? 'Interrupted' : messageOf(error).replace(/\.$/, '')
    const detail = `The revocation stands, but ${risk}. ${cause}`
    throw new MusterError('ERR_PENDING', { detail, remedy }, { cause: error })
  }
}
