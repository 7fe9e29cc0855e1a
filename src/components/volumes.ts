import { join, resolve } from 'node:path'
import { unwrapFileKey } from '../adapters/backups/age-keys.ts'
import { isOnMachine } from '../adapters/backups/on-machine.ts'
import { bucketTarget, directoryTarget } from '../adapters/backups/volume-targets.ts'
import { runProgram } from '../adapters/exec.ts'
import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import { VolumeObjects } from '../adapters/k3s/volume-objects.ts'
import { execIn, volumeUsers } from '../adapters/volumes/pods.ts'
import { Restic } from '../adapters/volumes/restic.ts'
import { Tar } from '../adapters/volumes/tar.ts'
import type { AgentConfig } from '../config/index.ts'
import type { OffsiteTarget, S3Credentials, VolumeArchives, VolumeTools } from '../core/model/volumes.ts'
import type { Environment } from '../system/proxy.ts'

// Composition root of the backups and moves of volumes. Only a site that has volumes loads it.

export { wrapFileKey } from '../adapters/backups/age-keys.ts'
export { isInMemory } from '../adapters/backups/offsite.ts'
export type { ClaimingPod, TargetNode } from '../adapters/k3s/volume-objects.ts'
export type { PersistentVolume } from '../adapters/k3s/volumes.ts'

export interface VolumePorts {
  readonly tools: VolumeTools
  /** Without it, every move goes through a repository. */
  readonly archives?: VolumeArchives
  readonly objects: VolumeObjects
  /** The off-site targets; the bucket with another key, if one is given. */
  readonly targets: (credentials?: S3Credentials) => readonly OffsiteTarget[]
  /** Whether a path exists here, and would be lost with this machine. */
  readonly isOnMachine: (path: string) => Promise<boolean>
  /** Opens what was sealed to this node. */
  readonly unseal: (sealed: string) => Promise<string>
}

export function createVolumePorts(init: {
  readonly root: string
  readonly backup: AgentConfig['backup']
  readonly environment?: Environment
  readonly seed: Uint8Array
  readonly hasSystemd: boolean
}): VolumePorts {
  const { root, backup, environment, seed, hasSystemd } = init
  const restic = new Restic({
    run: runProgram,
    scratch: resolve(join(root, '/run/muster/volumes')),
    hasSystemd,
  })
  return {
    tools: Object.assign(restic, {
      users: () => volumeUsers(root),
      exec: (container: string, command: string) =>
        execIn(join(root, '/run/k3s/containerd/containerd.sock'), container, command),
    }),
    archives: new Tar(hasSystemd),
    objects: new VolumeObjects(new KubeApi(layoutUnder(root), '127.0.0.1')),
    targets: (credentials) => [
      ...(backup?.directory === undefined
        ? []
        : [
            {
              ...directoryTarget(join(root, backup.directory)),
              isOnMachine: () => isOnMachine(root, backup.directory!),
            },
          ]),
      ...(backup?.s3 === undefined ? [] : [bucketTarget({ ...backup.s3, ...credentials }, environment)]),
    ],
    isOnMachine: (path) => isOnMachine(root, path),
    unseal: async (sealed) => {
      const secret = await unwrapFileKey(sealed, seed)
      if (secret === undefined) throw new Error('the password is not sealed to this node')
      return Buffer.from(secret).toString()
    },
  }
}
