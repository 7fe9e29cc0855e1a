import type { Delegation } from '../../../apps/request.ts'
import type { Hash, NodeId } from '../../../core/model/ids.ts'
import { isWitness, membersById } from '../../../core/model/member.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import { trustOf } from '../../../core/model/trust.ts'
import { isOpen, type MaintenanceWindow, nextOpeningText } from '../../../core/model/window.ts'
import type { Time } from '../../../system/time.ts'
import type { Uses } from '../../runtime/feature.ts'

/** A node of the plan that is online, and connected to this one. */
export interface AppNode {
  readonly id: NodeId
  readonly name: string
  readonly architecture: string
  readonly isServer: boolean
  /** Whether its k3s is ready, and takes pods. */
  readonly runsPods: boolean
}

/** What applications need to know of an active cluster. */
export interface Situation {
  readonly networkId: Hash
  readonly history: string
  readonly operators: readonly string[]
  readonly nodes: readonly AppNode[]
  /** The first ready server. Nodes may disagree for a moment, which the Lease makes harmless. */
  readonly coordinator: NodeId | undefined
  readonly window: MaintenanceWindow | null
}

export interface Situated {
  readonly situation: () => Situation | undefined
}

export function architectureOf({ arch }: { readonly arch: string }): string {
  return arch === 'x64' ? 'amd64' : arch
}

export function situationOf({ glance, connected }: Uses<'glance' | 'connected'>): Situation | undefined {
  const { chain, membership } = glance()
  const plan = chain.newest?.plan
  if (plan?.header.phase !== 'active') return undefined
  const { header, body } = plan
  const [members, reached] = [membersById(membership), new Set([membership.self, ...connected()])]
  const [{ operators, banned }, { pace }] = [trustOf(body), rolloutOf(body)]
  const nodes = body.assignments.flatMap(({ nodeId: id, name, role }): readonly AppNode[] => {
    const { record, liveness } = members.get(id) ?? {}
    if (
      record === undefined ||
      liveness === 'dead' ||
      liveness === 'left' ||
      !reached.has(id) ||
      banned.includes(id)
    )
      return []
    const runsPods = !isWitness(record) && (record.phase === 'k3s-ready' || record.phase === 'k3s-outdated')
    return [
      { id, name, architecture: architectureOf(record.facts), isServer: role === 'control-plane', runsPods },
    ]
  })
  return {
    networkId: header.networkId,
    history: `${header.clusterId}/${header.epoch}`,
    operators,
    nodes,
    coordinator: nodes.find(({ isServer, runsPods }) => isServer && runsPods)?.id,
    window: pace.window,
  }
}

/** What a release from the channel waits for; undefined while its window is open. */
export function windowWait(
  delegation: Delegation | null,
  situation: Situation,
  time: Time,
): string | undefined {
  const window = delegation?.window === 'site' ? situation.window : (delegation?.window ?? null)
  const clock = time.wallMs() / 1_000
  return window === null || isOpen(window, clock)
    ? undefined
    : `the maintenance window, which opens ${nextOpeningText(window, clock)}`
}
