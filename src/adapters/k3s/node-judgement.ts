/** What is read of a Node object and of the kubelet's lease; anything may be missing. */
interface NodeObject {
  readonly status?: { readonly conditions?: readonly NodeCondition[] }
}
interface NodeCondition {
  readonly type?: string
  readonly status?: string
  readonly reason?: string
  readonly message?: string
  readonly lastHeartbeatTime?: string
}
interface LeaseObject {
  readonly spec?: { readonly renewTime?: string }
}

/** What the Kubernetes API reports about this node. */
export interface KubeNodeView {
  /** The Node object; undefined: there is none. */
  readonly node: unknown
  /** The lease that its kubelet renews every 10 s; undefined: there is none. */
  readonly lease: unknown
  /** The wall clock of this machine, which is also that of its kubelet. */
  readonly now: Date
  /** k3s provides the pod network. Otherwise the user does (`flannel_backend: none`). */
  readonly hasFlannel: boolean
}

/** Whether a node is working as part of the cluster. */
export interface NodeJudgement {
  /** It is registered, and its kubelet reports to the API. */
  readonly isReporting: boolean
  /** It can also run pods, as soon as they have a network. */
  readonly isReady: boolean
  /** There is no Node object. */
  readonly isAbsent?: true
  /** Why it is not ready, as a message; empty if it is. */
  readonly blocker: string
}

/** Kubernetes marks a kubelet as lost after 50 s. On a busy machine a renewal may be late. */
const silentMsMax = 60_000

/** What a kubelet reports if only the pod network is missing. Several reasons would be listed in brackets. */
export const withoutNetwork: RegExp =
  /^container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady/

/** Determines a node's readiness from its Node object and lease. */
export function judgeNode({ node, lease, now, hasFlannel }: KubeNodeView): NodeJudgement {
  const notReady = (blocker: string, isReporting = false): NodeJudgement => ({
    isReporting,
    isReady: false,
    blocker,
  })
  if (node === undefined) return { ...notReady('its Node is not registered'), isAbsent: true }
  const ready = (node as NodeObject).status?.conditions?.find(({ type }) => type === 'Ready')
  // When a kubelet stops, its Node keeps the last reported status until a controller notices.
  // A kubelet that has just registered may create its lease only 10 s later.
  const renewed = lease === undefined ? ready?.lastHeartbeatTime : (lease as LeaseObject).spec?.renewTime
  const renewedAt = Date.parse(renewed ?? '')
  if (ready === undefined || Number.isNaN(renewedAt)) return notReady('its kubelet has not reported yet')
  if (now.getTime() - renewedAt > silentMsMax) return notReady('its kubelet has stopped reporting')
  const { status, reason = '', message = '' } = ready
  // Kubernetes marked it as lost, but it is back and will update its status within 10 s.
  if (status === 'Unknown') return notReady(`its Node status is Unknown: ${message || reason}`, true)
  const isOnlyNetworkMissing = !hasFlannel && withoutNetwork.test(message)
  if (status === 'True' || isOnlyNetworkMissing) return { isReporting: true, isReady: true, blocker: '' }
  return notReady(`its Node is not ready: ${message || reason}`, true)
}
