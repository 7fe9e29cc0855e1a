import type { AppRecord } from './record.ts'
import type { AppBlob, AppPart, AppRelease, PlatformImage } from './release.ts'
import type { Pack } from './pack.ts'
import type { Rendered } from './objects.ts'
import type { AppSecrets } from './secrets.ts'

// A port throws ERR_APP_REFUSED for what a retry would not change. Any other error is an interruption.

export interface Versioned<Value> {
  readonly value: Value
  /** Empty if the object does not exist. */
  readonly version: string
}

/** The records and the Lease in Kubernetes. A write throws unless the object still has this version, and returns the next. */
export interface Ledger {
  list(): Promise<readonly Versioned<AppRecord>[]>
  write(record: AppRecord, version: string): Promise<string>
  /** Its holder; empty if it is free. */
  readLease(): Promise<Versioned<string>>
  writeLease(holder: string, version: string): Promise<string>
}

export interface Health {
  /** The workloads that are not ready, and the LoadBalancer Services that nobody can reach. */
  readonly unready: readonly string[]
  /** By pod. */
  readonly restarts: Readonly<Record<string, number>>
  /** Why a Service is among the unready. */
  readonly blocker?: string | undefined
}

/** An application's objects in Kubernetes. `parts` are names of Helm releases. */
export interface Workloads {
  kubeVersion(): Promise<string>
  hasSecret(namespace: string, name: string): Promise<boolean>
  /** Creates the namespace too. */
  writeSecrets(namespace: string, secrets: AppSecrets): Promise<void>
  /** Applies objects without a namespace that Helm does not manage. */
  apply(objects: readonly Rendered[]): Promise<void>
  /** Keeps k3s from pruning these objects when their manifest goes. */
  disown(namespace: string, objects: readonly Rendered[]): Promise<void>
  /** Marks claims, and the objects that own them, so that an upgrade does not prune them. */
  protectClaims(
    namespaces: readonly string[],
  ): Promise<{ readonly claims: readonly string[]; readonly hasOwners: boolean }>
  /** The `dropped` parts are about to be uninstalled, which frees their ports. */
  health(namespace: string, parts: readonly string[], dropped?: readonly string[]): Promise<Health>
  /** Which pods fail and why, without their output. */
  diagnose(namespace: string, parts: readonly string[]): Promise<readonly string[]>
  /** Deletes the broken pods of another revision, for which a StatefulSet would wait forever. */
  unstick(namespace: string, parts: readonly string[]): Promise<void>
  /** Records an interrupted operation of Helm as failed, and touches none of its objects. */
  unblockHelm(namespace: string, part: string): Promise<void>
  setTaint(node: string, isTainted: boolean): Promise<void>
}

export interface HelmState {
  /** The revision that runs; 0 if there is none. */
  readonly revision: number
  /** An interrupted operation blocks all others. */
  readonly isPending: boolean
}

/** The Helm of one release, in its namespace. `values` is the site's file for the part. */
export interface Helm {
  /** Without the cluster, and before the post-renderer. */
  render(
    part: AppPart,
    values: string,
    kubeVersion: string,
    isUpgrade?: boolean,
  ): Promise<{ readonly objects: readonly Rendered[]; readonly crds: readonly Rendered[] }>
  state(name: string): Promise<HelmState>
  manifest(name: string, revision: number): Promise<readonly Rendered[]>
  /** Waits until the part is ready. */
  upgrade(part: AppPart, values: string): Promise<void>
  test(name: string): Promise<void>
  rollback(name: string, revision: number): Promise<void>
  /** @param sparesMarked whether to honour what `protectClaims` has marked, at the price of the chart's delete hooks */
  uninstall(name: string, sparesMarked: boolean): Promise<void>
}

/** This node's containerd. */
export interface ImageStore {
  /** The manifest digest of each name that muster has pinned. Throws while containerd is down. */
  pinned(): Promise<ReadonlyMap<string, string>>
  /** Imports and pins images under these names. */
  import(
    images: ReadonlyMap<string, PlatformImage>,
    pathOf: (blob: AppBlob) => string,
    signal: AbortSignal,
  ): Promise<void>
  /** Deletes the images with these names, except those that a pod on the node still names. */
  remove(names: readonly string[], node: string): Promise<void>
  /** Where it keeps an imported blob. */
  pathOf(blob: AppBlob): string
}

export type OpenPack = Pack & AsyncDisposable

export interface AppPorts {
  readonly ledger: Ledger
  readonly workloads: Workloads
  readonly images: ImageStore
  readonly helm: (release: AppRelease, pathOf: (blob: AppBlob) => string, signal: AbortSignal) => Helm
  /** Undefined if the tag still has the `known` digest. */
  readonly openChannel: (
    reference: string,
    known: string,
    signal: AbortSignal,
  ) => Promise<(OpenPack & { readonly digest: string }) | undefined>
  readonly openStick: () => Promise<OpenPack>
  /** Undefined without an off-site target for backups. */
  readonly offsite?:
    | {
        save(
          name: string,
          pack: () => AsyncIterable<Uint8Array>,
          bytes: number,
          signal: AbortSignal,
        ): Promise<void>
        find(ending: string): Promise<Pack | undefined>
      }
    | undefined
}
