import type { NodeId } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import { dialFailures } from '../model/paths.ts'
import type { StatusInput } from './types.ts'

/** The overlay gives up an idle path only after 17 s, so until then the path of a dead machine proves nothing. */
const pathOutlivesMs = 20_000

const largePackets = 'that the path carries large packets (`ping -M do -s 1472`)'

/** What shows that the machine of an unreachable node still runs, and what to check. The text follows the node's name. */
export function signOfLife(
  input: Pick<StatusInput, 'dials' | 'view'> & Partial<Pick<StatusInput, 'overlay' | 'now'>>,
  id: NodeId,
): string | undefined {
  const agent = 'its agent (`systemctl status muster`)'
  const attempts = input.dials?.find((dial) => dial.id === id)?.lastError.split('; ') ?? []
  const hasFailed = (reason: string): boolean =>
    attempts.some((one) => one.endsWith(reason) && !one.includes('relay'))
  if (hasFailed(dialFailures.stalled))
    return `accepts connections, but they stall. Check ${agent}, and ${largePackets}.`
  const silentMs = (input.now ?? 0) - (membersById(input.view).get(id)?.since ?? Number.NEGATIVE_INFINITY)
  if (
    silentMs >= pathOutlivesMs &&
    input.overlay?.peers.some((peer) => peer.id === id && peer.path !== undefined) === true
  )
    return `still answers on the overlay. Check ${agent} and its disk, that firewalls allow muster's TCP port, and ${largePackets}.`
  if (hasFailed(dialFailures.refused))
    return `refuses connections, so a machine runs at its address. Check ${agent} and its firewall.`
  return undefined
}
