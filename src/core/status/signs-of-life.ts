import type { NodeId } from '../model/ids.ts'
import { dialFailures } from '../model/paths.ts'
import type { StatusInput } from './types.ts'

const largePackets = 'that the path carries large packets (`ping -M do -s 1472`)'

/** What shows that the machine of an unreachable node still runs, and what to check. The text follows the node's name. */
export function signOfLife(
  input: Pick<StatusInput, 'dials'> & Partial<Pick<StatusInput, 'overlay'>>,
  id: NodeId,
): string | undefined {
  const agent = 'its agent (`systemctl status muster`)'
  const attempts = input.dials?.find((dial) => dial.id === id)?.lastError.split('; ') ?? []
  const hasFailed = (reason: string): boolean =>
    attempts.some((one) => one.endsWith(reason) && !one.includes('relay'))
  if (hasFailed(dialFailures.stalled))
    return `accepts connections, but they stall. Check ${agent}, and ${largePackets}.`
  if (input.overlay?.peers.some((peer) => peer.id === id && peer.path !== undefined) === true)
    return `still answers on the overlay. Check ${agent}, that firewalls allow muster's TCP port, and ${largePackets}.`
  if (hasFailed(dialFailures.refused))
    return `refuses connections, so a machine runs at its address. Check ${agent} and its firewall.`
  return undefined
}
