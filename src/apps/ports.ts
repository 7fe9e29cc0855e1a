import type { S3Credentials } from '../core/model/volumes.ts'
import type { AppChange } from '../api/app-resources.ts'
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
  /** All its workloads. */
  readonly present?: readonly string[]
  /** By pod. */
  readonly restarts: Readonly<Record<string, number>>
  /** Why a Service is among the unready. */
  readonly blocker?: string | undefined
}

/** The Secrets that a site folder gives an application. */
export interface SiteSecrets {
  has(namespace: string, name: string): Promise<boolean>
  /** Changes nothing. Throws ERR_APP_REFUSED if the API would refuse one. */
  check(namespace: string, secrets: AppSecrets): Promise<void>
  /** Creates the namespace too. */
  write(namespace: string, secrets: AppSecrets): Promise<void>
  /** Gives those of these Secrets that somebody else had made their values back. */
  restore(namespace: string, names: readonly string[]): Promise<void>
  /** Deletes those of these Secrets that no Helm release has made its own. Of somebody else's, only muster's values go. */
  delete(namespace: string, names: readonly string[]): Promise<void>
}

/** An application's objects in Kubernetes. `parts` are names of Helm releases. */
export interface Workloads {
  readonly secrets: SiteSecrets
  /** Keeps k3s from pruning these objects when their manifest goes. */
  disown(namespace: string, objects: readonly Rendered[]): Promise<void>
  /** The claims in these namespaces, as `namespace/name`. */
  claims(
    namespaces: readonly string[],
  ): Promise<{ readonly claims: readonly string[]; readonly hasOwners: boolean }>
  /** The images of the pods there that may yet start a container. */
  imagesIn(namespace: string): Promise<readonly string[]>
  /** The `dropped` parts are about to be uninstalled, which frees their ports. The nodes in `off` are known to be dead. */
  health(
    namespace: string,
    parts: readonly string[],
    dropped?: readonly string[],
    off?: readonly string[],
  ): Promise<Health>
  /** Which pods fail and why, without their output. */
  diagnose(namespace: string, parts: readonly string[]): Promise<readonly string[]>
  /** Deletes the broken pods of another revision, for which a StatefulSet would wait forever. */
  unstick(namespace: string, parts: readonly string[]): Promise<void>
  setTaint(node: string, isTainted: boolean): Promise<void>
}

/** What a site wants of one part. */
export interface PartRequest {
  readonly part: AppPart
  /** The site's file for it. */
  readonly values: string
  /** Sealed. A chart may look them up. */
  readonly secrets: string
  /** As in `EditRules`. */
  readonly secretDigests?: Readonly<Record<string, string>>
  /** Goes back to the revision that last had this release and these values, if Helm still has it. */
  readonly isRollback: boolean
  /** Gets a sentence whenever long work has advanced, and is awaited. */
  readonly report?: ((message: string) => Promise<void>) | undefined
}

export type Change = AppChange

/** What applying a part would do. */
export interface PartPlan {
  /** With the hooks. */
  readonly objects: readonly Rendered[]
  /** Those of them that exist, and belong to something else. */
  readonly foreign: readonly Rendered[]
  readonly changes: readonly AppChange[]
}

/** Sentences for the application's status. */
export type Notes = readonly string[]

/** Changes the parts of one release with its Helm. Nothing here deletes data. */
export interface Helm {
  /** Changes nothing. @param isPreceded whether earlier steps of the change may supply what the cluster lacks now */
  plan(request: PartRequest, isPreceded: boolean): Promise<PartPlan>
  /** What uninstalling a part would do. */
  planRemoval(name: string): Promise<readonly AppChange[]>
  /** The revision that runs, or 0. `exists`: Helm has one that is not uninstalled, even if it has failed. */
  state(name: string): Promise<{ readonly revision: number; readonly exists: boolean }>
  /** The objects of the revision that runs. */
  manifest(name: string): Promise<readonly Rendered[]>
  /** Installs or upgrades the part, and waits until it is ready. */
  apply(request: PartRequest): Promise<Notes>
  test(name: string): Promise<void>
  /** Goes back to a revision, or for 0 to what was there before the part. Does not wait. */
  rollback(name: string, revision: number): Promise<Notes>
  /** Applies the CRDs that Helm does not manage, as far as Kubernetes lets them go back. */
  restoreCrds(request: PartRequest): Promise<Notes>
  uninstall(name: string): Promise<void>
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
  /** @param namespaces where the application may have claims */
  readonly helm: (
    release: AppRelease,
    namespaces: readonly string[],
    pathOf: (blob: AppBlob) => string,
    signal: AbortSignal,
  ) => Helm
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
        /** @param bytes the pack's exact size */
        save(
          name: string,
          pack: () => AsyncIterable<Uint8Array>,
          bytes: number,
          signal: AbortSignal,
        ): Promise<void>
        /** Left out: every copy stays. */
        readonly retention?: { readonly count: number; remove(name: string): Promise<void> }
        /**
         * @param name the whole name if it is known, without which no bucket is asked
         * @param credentials in place of the site's own key for its bucket
         */
        find(
          ending: string,
          name: string | undefined,
          signal: AbortSignal,
          credentials?: S3Credentials,
        ): Promise<Pack | undefined>
      }
    | undefined
}
