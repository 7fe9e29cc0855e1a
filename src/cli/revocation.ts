import { createPublicKey } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import type { SiteFolder } from '../client/folder/site-folder.ts'
import type { ChangeResult } from '../client/types.ts'
import { type ExitCode, messageOf, MusterError } from '../errors/index.ts'
import { keyInHex } from '../system/key-in-hex.ts'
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
    await stopTrusting(invocation, site, words).catch(
      unfinished(
        invocation,
        "the site may still take what the folder's old keys sign",
        'Run the command again.',
      ),
    )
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

/** Ends the channels and delegations through which these keys of the folder would still reach the site. */
async function stopTrusting(
  invocation: Invocation,
  site: SiteFolder,
  kinds: readonly string[],
): Promise<void> {
  const { stderr } = invocation.terminal
  const { oldKeysOf } = await import('../client/folder/keys.ts')
  const [client, options] = [await clientOf(invocation), optionsOf(invocation)]
  const keysOf = (file: 'imageKey' | 'releaseKey'): readonly string[] =>
    [site.path(file), ...oldKeysOf(site, file)].map((path) => keyInHex(createPublicKey(readFileSync(path))))
  const channel = kinds.includes('image') ? (await client.rolloutStatus(options)).channel : undefined
  if (channel !== undefined && keysOf('imageKey').includes(channel.key)) {
    await client.abortRollout(options)
    stderr.write(
      `The site no longer follows ${channel.reference}. Follow it again after \`muster site upgrade\`.\n`,
    )
  }
  const apps = kinds.includes('release') ? await client.endDelegations(keysOf('releaseKey'), options) : []
  for (const name of apps)
    stderr.write(`${name} takes no release from a channel or a stick until the next \`muster app apply\`.\n`)
}

function unfinished({ signal }: Invocation, risk: string, remedy: string): (error: unknown) => never {
  return (error) => {
    const cause = signal.aborted ? 'Interrupted' : messageOf(error).replace(/\.$/, '')
    const detail = `The revocation stands, but ${risk}. ${cause}`
    throw new MusterError('ERR_PENDING', { detail, remedy }, { cause: error })
  }
}
