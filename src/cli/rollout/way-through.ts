import { userInfo } from 'node:os'
import type { NodeId } from '../../core/model/ids.ts'
import type { Invocation } from '../command.ts'
import type { Destination } from '../far/destination.ts'
import { shellWord } from '../far/shell-word.ts'

/** Another machine of the cluster, as the plan knows it. */
export interface ClusterMachine {
  readonly name: string
  readonly nodeId: NodeId
  /** Of the overlay. */
  readonly address: string
}

/**
 * The way to another machine of the cluster, over its overlay. The machine that a command talks to is in it: with
 * `--host`, ssh goes through that one (as with `ssh -J`), as the same user and with the same settings.
 * @param lanAddress connects to this address instead. Anybody could have it, so the host key must be known already.
 */
export function wayThrough(
  { farAgent, flags, terminal: { environment } }: Pick<Invocation, 'farAgent' | 'flags' | 'terminal'>,
  { name, nodeId, address: overlayAddress }: ClusterMachine,
  lanAddress?: string,
): Destination {
  const address = lanAddress ?? overlayAddress
  const key = flags.text('ssh-key')
  const settings = [
    // Only the machine with this identity has this address in the overlay, so its first key is the right one.
    ['StrictHostKeyChecking', lanAddress === undefined ? 'accept-new' : 'yes'],
    ['HostKeyAlias', `muster-${nodeId}`],
    ...(key === undefined ? [] : [['IdentityFile', optionValue(key)]]),
    ...(farAgent === undefined
      ? []
      : [
          ['HostName', address],
          ['Port', '22'],
          [
            'ProxyCommand',
            `ssh -o LogLevel=ERROR -W ${address.includes(':') ? quoted(`[${address}]`) : address}:22 ${farAgent.sshArguments.map(quoted).join(' ')}`,
          ],
        ]),
  ]
  const options = settings.flatMap(([key_ = '', value = '']) => ['-o', `${key_}=${value}`])
  const user = environment['SUDO_USER'] ?? userInfo().username
  return { name, sshArguments: [...options, ...(farAgent?.sshArguments ?? [`${user}@${address}`])] }
}

/** For the shell that runs the command, after ssh has replaced what begins with a percent sign. */
function quoted(word: string): string {
  return shellWord(word).replaceAll('%', '%%')
}

/** ssh reads the value of `-o` like a line of its configuration: it splits at spaces, and expands `%`. */
function optionValue(text: string): string {
  return `"${text.replaceAll(/["\\]/g, String.raw`\$&`).replaceAll('%', '%%')}"`
}
