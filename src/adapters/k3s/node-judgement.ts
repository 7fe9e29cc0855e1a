/** What is read of a Node object and of the kubelet's lease; anything may be missing. */
interface NodeObject {
  readonly status?: { readonly conditions?: readonly NodeCondition[] }
}
interface NodeCondition {
  readonly type?: string
  readonly status?: string
  readonly reason?: string
  readonly message?: string
}
interface LeaseObject {
  readonly spec?: { readonly renewTime?: string }
}

/** What the Kubernetes API says of this machine. */
export interface KubeNodeView {
  /** The Node object; undefined: there is none. */
  readonly node: unknown
  /** The lease that its kubelet renews every 10 s; undefined: there is none. */
  readonly lease: unknown
  /** The wall clock of this machine, which is also that of its kubelet. */
  readonly now: Date
  /** k3s brings the network of the pods. Otherwise it is up to the user (`flannel_backend: none`). */
  readonly hasFlannel: boolean
}

/** Whether a machine has its place in the cluster. */
export interface NodeJudgement {
  /** It is registered, and its kubelet reports to the API. */
  readonly isHeard: boolean
  /** It can also run pods, as soon as they have a network. */
  readonly isReady: boolean
  /** There is no Node object. */
  readonly isAbsent?: true
  /** What is missing, for people; empty: nothing. */
  readonly obstacle: string
}

/** Kubernetes itself gives up a kubelet after 50 s. On a busy machine a renewal may come late. */
const silentMsMax = 60_000

/** What a kubelet says if nothing else is missing; several reasons stand in brackets. */
const withoutNetwork = /^container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady/

/** Judges a machine by its Node object. */
export function judgeNode({ node, lease, now, hasFlannel }: KubeNodeView): NodeJudgement {
  const lacks = (obstacle: string, isHeard = false): NodeJudgement => ({ isHeard, isReady: false, obstacle })
  if (node === undefined) return { ...lacks('its Node is not registered'), isAbsent: true }
  const ready = (node as NodeObject).status?.conditions?.find(({ type }) => type === 'Ready')
  // A kubelet that cannot run leaves the Node as the last one reported it, for as long as nobody notices.
  const renewedAt = Date.parse((lease as LeaseObject | undefined)?.spec?.renewTime ?? '')
  if (ready === undefined || Number.isNaN(renewedAt)) return lacks('its kubelet has not reported yet')
  if (now.getTime() - renewedAt > silentMsMax) return lacks('its kubelet no longer reports')
  const { status, reason = '', message = '' } = ready
  // Kubernetes gave it up, but it is back: it says so within 10 s.
  if (status === 'Unknown') return lacks(`nothing is known of its Node: ${message || reason}`, true)
  const lacksOnlyNetwork = !hasFlannel && withoutNetwork.test(message)
  if (status === 'True' || lacksOnlyNetwork) return { isHeard: true, isReady: true, obstacle: '' }
  return lacks(`its Node is not ready: ${message || reason}`, true)
}
