import type { PodConditionType } from './readiness.ts'
import type { K3sSpec } from './spec.ts'

/** What one round of checks found. */
export type PodFinding =
  | { readonly kind: 'working' }
  /** Everything else works, and the site has disabled CoreDNS. */
  | { readonly kind: 'no-dns' }
  /** The site brings its own CNI, which does not run on this node. */
  | { readonly kind: 'no-network' }
  | { readonly kind: 'unchecked'; readonly detail: string }
  /** The checks before this one passed. */
  | { readonly kind: 'failed'; readonly check: PodConditionType; readonly detail: string }

/** This node, once its k3s is ready. */
export interface ReadyNode {
  readonly name: string
  readonly spec: K3sSpec
  /** Names of the other nodes that are alive. */
  readonly peers: readonly string[]
}

/** Port: a pod of muster's own on this node, from which the pod network is checked. */
export interface ProbePod {
  /** Gives the pod to the kubelet, which need not run yet. Returns why there can be none; undefined if there can. */
  install(): Promise<string | undefined>
  remove(): Promise<void>
  check(node: ReadyNode): Promise<PodFinding>
}

/** A pod of a packaged component. Those that have ended or are terminating are left out. */
export interface AddonPod {
  readonly namespace: string
  readonly name: string
  /** Empty: not scheduled. */
  readonly node: string
  readonly state: 'ready' | 'starting' | 'no-image'
}

/** The Deployment of a packaged component of k3s that every application depends on: CoreDNS or Traefik. */
export interface Addon {
  readonly name: string
  readonly replicas: number
  readonly pods: readonly AddonPod[]
  /** The ready, schedulable nodes that its node selector and tolerations allow. */
  readonly nodes: readonly string[]
  /** Returns whether the API accepted it. */
  scale(replicas: number): Promise<boolean>
}

/** Port: reads the packaged components whose replicas the site leaves to muster. Empty while no API answers. */
export type ReadAddons = () => Promise<readonly Addon[]>

/** The name servers that a node has for its CoreDNS, and the file that lists them. */
export interface UpstreamFinding {
  /** `offline`: there is none, and no gateway either. */
  readonly kind: 'usable' | 'unusable' | 'loop' | 'offline'
  readonly path: string
  readonly servers: readonly string[]
}
