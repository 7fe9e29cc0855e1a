import type { NodeId } from '../core/model/ids.ts'
import type { NodeView } from '../core/node.ts'
import { unreachedPeers } from '../core/status/paths.ts'

/** The live peers to which this node gets no link. */
export function unreachedIn({ now, membership, spec, missingLinks, refusals }: NodeView): readonly NodeId[] {
  return unreachedPeers({ now, view: membership, spec, missingLinks, refused: refusals })
}
