import type { RolloutItem, RolloutResource } from '../../../api/resources.ts'
import type { ObjectCondition, RolloutObject, RolloutStatus } from '../../../components/kubernetes.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import { busyNodeMs, rolloutStatusText, silenceText } from '../../../core/status/rollout-machine.ts'
import { architectureNamed } from '../../../system/architectures.ts'
import { imageIdPrefix } from '../../../system/image-set-id.ts'
import { type Asked, choiceOf, type Finding, isRecreated, repositoryOf } from './choice.ts'

export interface StatusInput {
  readonly object: RolloutObject
  /** The spec in force; undefined without a delegation. */
  readonly asked: Asked | undefined
  readonly rollout: RolloutResource
  /** Why the exported configuration is not in the plan; null if it is, or there is none. */
  readonly config: Finding | null
  readonly now: string
  /** How long this server has not heard from a node. It knows of no silence before its own start. */
  readonly silentMs: (nodeId: NodeId) => number
  readonly scrub: (text: string) => string
}

/** The reasons that need a person, with what to do unless their message says so. Any other ends by waiting. */
const stalls: Readonly<Record<string, string>> = {
  NotDelegated: 'Run `muster rollout delegate --repository oci:REGISTRY/REPOSITORY`.',
  InvalidImage: 'Write spec.image as REGISTRY/REPOSITORY:TAG.',
  OtherRepository: 'Correct spec.image, or run `muster rollout delegate` again.',
  ImageNotFound: 'Correct spec.image, or push the image.',
  ImageUnsigned: "Build and push it with the site's image key.",
  ImageOlder:
    'No node is downgraded, and an unfinished rollout stops. Build that state again with a higher version. If the newer image has halted, `muster rollout delegate` drops it.',
  ImageRefused: 'Name another image.',
  VersionSkew: '',
  RequestStale: 'It does nothing. Run `muster config apply --export` again, or delete the Secret.',
  RequestRefused: 'Run `muster config apply --export` again, or delete the Secret.',
  Halted: '',
  NotBack: '',
  ServerCannot: '',
  SomeCannot: '',
}

const pendingNodesMax = 20

/** The status of the Rollout object. It contains no age, so it is the same for as long as nothing happens. */
export function statusOf(input: StatusInput): RolloutStatus {
  const { object, rollout, config, scrub } = input
  const { resolved, finding } = judgeSpec(input)
  const lastSpec = lastSpecOf(input)
  const nodes = rollout.items.filter(takesPart)
  const pending = rollout.state === 'none' ? [] : nodes.filter(({ progress }) => progress !== 'done')
  const running = [...new Set(nodes.flatMap(({ system }) => system?.version ?? []))]
  const version = rollout.image?.version ?? (running.length === 1 ? running[0] : undefined)
  const pendingNodes = pending
    .map((node) => ({ name: node.name, status: scrub(rolloutStatusText(node)) }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .slice(0, pendingNodesMax)
  // A new image or configuration is the remedy for the rollout before it, whose halt must not fail the new generation.
  const main = finding ?? (config?.reason === 'Pending' ? config : progressOf(input))
  const stalled = [main, config].find((one) => one && Object.hasOwn(stalls, one.reason))
  return {
    observedGeneration: object.metadata.generation,
    ...(rollout.channel?.isDelegated && { repository: repositoryOf(rollout.channel) }),
    ...(lastSpec && { lastSpec }),
    ...(resolved && { resolved }),
    ...(version !== undefined && { version }),
    ...(rollout.config && { configuration: rollout.config.version }),
    nodes: nodes.length,
    updatedNodes: nodes.length - pending.length,
    ...(pendingNodes.length > 0 && { pendingNodes }),
    conditions: conditionsOf(stalled ?? main, input),
  }
}

function lastSpecOf({ object, asked }: Pick<StatusInput, 'object' | 'asked'>): RolloutStatus['lastSpec'] {
  return isRecreated(object) && Object.keys(asked?.spec ?? {}).length > 0 ? asked?.spec : undefined
}

function takesPart({ progress }: RolloutItem): boolean {
  return progress !== 'foreign' && progress !== 'left-out'
}

/** What the spec's image was resolved to, and why it is not the plan's image, if it is not. */
function judgeSpec({
  object,
  asked,
  rollout,
}: StatusInput): Pick<Asked, 'resolved'> & { readonly finding?: Finding } {
  const { channel, poller } = rollout
  if (!channel?.isDelegated) {
    const message = `The spec has no effect, because the operator has not delegated upgrades. ${rollout.message}`
    return object.spec?.image || object.spec?.suspend ? { finding: { reason: 'NotDelegated', message } } : {}
  }
  const choice = asked && choiceOf(asked, channel)
  if (asked === undefined || choice === undefined) return {}
  if ('reason' in choice) return { finding: choice }
  const image = asked.spec.image!
  const found = poller?.choice?.of === choice.id ? { ...poller.choice, message: poller.message } : undefined
  // A refused image is not pinned, so that pushing it again can help.
  const isTaken = found?.imageId && (found.reason === 'Accepted' || isTarget(found.imageId, rollout))
  const resolved = isTaken ? { image, digest: found.digest, id: found.imageId } : asked.resolved
  if (resolved && isTarget(resolved.id, rollout)) return { resolved }
  // No image is taken while a node reboots, so one that does not come back is what stands in the way.
  if (rollout.reason === 'NotBack') return { resolved }
  if (found === undefined) {
    const obstacle = poller?.choice ? '' : (poller?.message ?? '')
    const message =
      `Waiting until ${poller?.name ?? 'a node with a muster image'} has looked up ${image}. ${obstacle}`.trim()
    return { resolved, finding: { reason: 'Resolving', message } }
  }
  const suspended = {
    reason: 'Suspended',
    message: `${found.message} It is not rolled out while spec.suspend is true.`,
  }
  return { resolved, finding: found.reason === 'Accepted' && choice.isSuspended ? suspended : found }
}

/** A plan has no image after a failed one was dropped. */
function isTarget(id: string, { image, items }: RolloutResource): boolean {
  const runsIt = ({ system, arch }: RolloutItem): boolean =>
    system !== null && imageIdPrefix(id, architectureNamed(arch)).startsWith(system.imageId)
  return image === null ? items.filter(takesPart).every(runsIt) : image.id === id
}

function progressOf(input: StatusInput): Finding {
  const { rollout, asked } = input
  const { serial, applied, reason, message, hint } = rollout
  if (serial > applied)
    return { reason: 'Pending', message: "Waiting for the voters to apply the operator's request." }
  // The check's output may differ at every attempt.
  if (reason === 'CheckFails')
    return { reason, message: 'The pre-reboot check fails. `muster rollout status` shows its output.' }
  const awaited = reason === 'Done' ? awaitedNodes(input) : []
  if (awaited.length > 0) return { reason: 'NodeSilent', message: silenceText(awaited, busyNodeMs) }
  if (reason === 'Done' || reason === 'NothingOrdered') return { reason: 'Succeeded', message }
  return {
    reason: reason === 'Held' && asked?.spec.suspend ? 'Suspended' : reason,
    message: `${message} ${hint}`.trim(),
  }
}

/**
 * The offline nodes that may only be busy. A server that has rebooted cannot tell which of them was downloading, so all
 * get the time. A rollout that has ended does not wait again.
 */
function awaitedNodes({ object: { status }, rollout, silentMs }: StatusInput): readonly string[] {
  const hasEnded =
    status?.conditions?.some(({ reason }) => reason === 'Succeeded') === true &&
    (rollout.image === null || status.version === rollout.image.version) &&
    status.configuration === rollout.config?.version
  if (hasEnded) return []
  return rollout.items
    .filter(({ nodeId, progress }) => progress === 'off' && silentMs(nodeId) < busyNodeMs)
    .map(({ name }) => name)
    .toSorted()
}

function conditionsOf(
  { reason, message }: Finding,
  { object, asked, now, scrub }: StatusInput,
): readonly ObjectCondition[] {
  const remedy = Object.hasOwn(stalls, reason) ? stalls[reason] : undefined
  const note =
    lastSpecOf({ object, asked }) &&
    'The object was deleted, and its last spec applies until it gets another.'
  const condition = (type: ObjectCondition['type'], status: ObjectCondition['status']): ObjectCondition => ({
    type,
    status,
    reason,
    message: scrub([message, remedy, note].filter(Boolean).join(' ')),
    observedGeneration: object.metadata.generation,
    lastTransitionTime:
      object.status?.conditions?.find((one) => one.type === type && one.status === status)
        ?.lastTransitionTime ?? now,
  })
  if (reason === 'Succeeded') return [condition('Ready', 'True')]
  if (remedy !== undefined) return [condition('Ready', 'False'), condition('Stalled', 'True')]
  return [
    condition('Ready', reason === 'RegistryFailed' ? 'False' : 'Unknown'),
    condition('Reconciling', 'True'),
  ]
}
