import { userInfo } from 'node:os'
import type { NodeId } from '../../core/model/ids.ts'
import type { Destination } from '../ssh/destination.ts'
import { shellWord } from '../ssh/shell-word.ts'
import type { ImageRolloutOptions } from '../types.ts'

/** A node of the cluster, as the plan describes it. */
export interface TargetNode {
  readonly name: string
  readonly nodeId: NodeId
  /** Its overlay address. */
  readonly address: string
}

export type SshLogin = Pick<ImageRolloutOptions, 'sshKey' | 'sshUser'>

/**
 * How ssh reaches a node over the overlay. A remote client is not in the overlay, so it jumps through its host (like
 * `ssh -J`), as the same user and with the same settings.
 * @param lanAddress connects to this address instead. Any machine could have it, so the host key must be known already.
 */
export function routeToNode(
  jumpHost: Destination | undefined,
  { sshKey: key, sshUser }: SshLogin,
  { name, nodeId, address: overlayAddress }: TargetNode,
  lanAddress?: string,
): Destination {
  const address = lanAddress ?? overlayAddress
  const settings = [
    // Only the node with this identity has this overlay address, so the first host key is the right one.
    ['StrictHostKeyChecking', lanAddress === undefined ? 'accept-new' : 'yes'],
    ['HostKeyAlias', `muster-${nodeId}`],
    ...(key === undefined ? [] : [['IdentityFile', optionValue(key)]]),
    ...(jumpHost === undefined
      ? []
      : [
          ['HostName', address],
          ['Port', '22'],
          [
            'ProxyCommand',
            `ssh -o LogLevel=ERROR -W ${address.includes(':') ? quoted(`[${address}]`) : address}:22 ${jumpHost.sshArguments.map(quoted).join(' ')}`,
          ],
        ]),
  ]
  const options = settings.flatMap(([option = '', value = '']) => ['-o', `${option}=${value}`])
  const user = sshUser ?? process.env['SUDO_USER'] ?? userInfo().username
  return { name, sshArguments: [...options, ...(jumpHost?.sshArguments ?? [`${user}@${address}`])] }
}

/** For the shell that runs the command, after ssh has replaced what begins with a percent sign. */
function quoted(word: string): string {
  return shellWord(word).replaceAll('%', '%%')
}

/** ssh reads the value of `-o` like a line of its configuration: it splits at spaces, and expands `%`. */
function optionValue(text: string): string {
  return `"${text.replaceAll(/["\\]/g, String.raw`\$&`).replaceAll('%', '%%')}"`
}
