import { chmodSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { every, log } from '../process.ts'
import type { Client, Named } from './client.ts'

// The class `local-path` (k3s manifests/local-storage.yaml). k3s runs one provisioner, which starts a helper pod on the
// volume's node. Here each node looks after its own volumes.

export const provisioner = 'rancher.io/local-path'

interface Claim extends Named {
  readonly spec: {
    readonly volumeName?: string
    readonly storageClassName: string
    readonly accessModes: readonly string[]
    readonly resources: { readonly requests: object }
  }
}

interface Volume extends Named {
  readonly spec: {
    readonly persistentVolumeReclaimPolicy: string
    readonly local?: { readonly path: string }
    readonly hostPath?: { readonly path: string }
  }
  readonly status: { readonly phase?: string }
}

const syncMs = 500
const volumesPath = '/api/v1/persistentvolumes'
const nodeAnnotation = 'local.path.provisioner/selected-node'

/** Creates the volumes that the scheduler places on this node, and deletes them after their claims, until `signal` aborts. */
export function runLocalPath(
  client: Client,
  node: string,
  storage: string,
  signal: AbortSignal,
): Promise<void> {
  const claims = client.watch<Claim>('/api/v1/persistentvolumeclaims', signal)
  const volumes = client.watch<Volume>(volumesPath, signal)
  return every(syncMs, signal, async () => {
    const own = volumes()?.filter(({ metadata }) => metadata.annotations?.[nodeAnnotation] === node)
    if (own === undefined) return
    for (const claim of claims() ?? []) {
      const exists = own.some(({ metadata }) => metadata.name === `pvc-${claim.metadata.uid}`)
      if (!exists && waitsFor(claim, node)) await provision(client, claim, node, storage)
    }
    for (const { metadata, spec, status } of own) {
      if (status.phase !== 'Released' || spec.persistentVolumeReclaimPolicy !== 'Delete') continue
      // isProvisionerForVolume in sig-storage-lib-external-provisioner, controller/controller.go.
      if (metadata.annotations?.['pv.kubernetes.io/provisioned-by'] !== provisioner) continue
      log('info', `Deleting volume ${metadata.name}`)
      // Any other path may be one of the machine that runs the lab.
      const path = (spec.local ?? spec.hostPath)?.path
      if (path && dirname(path) === storage) rmSync(path, { recursive: true, force: true })
      await client.delete(`${volumesPath}/${metadata.name}`)
    }
  })
}

function waitsFor({ metadata: { annotations = {} }, spec }: Claim, node: string): boolean {
  return (
    spec.volumeName === undefined &&
    annotations['volume.kubernetes.io/storage-provisioner'] === provisioner &&
    annotations['volume.kubernetes.io/selected-node'] === node
  )
}

async function provision(
  client: Client,
  { metadata, spec }: Claim,
  node: string,
  storage: string,
): Promise<void> {
  const { name, namespace, uid } = metadata
  const { storageClassName, accessModes } = spec
  const { reclaimPolicy, metadata: ofClass } = await client.send<Named & { readonly reclaimPolicy: string }>(
    'GET',
    `/apis/storage.k8s.io/v1/storageclasses/${storageClassName}`,
  )
  const type = metadata.annotations?.['volumeType'] ?? ofClass.annotations?.['defaultVolumeType']
  const path = join(storage, `pvc-${uid}_${namespace}_${name}`)
  mkdirSync(path, { recursive: true, mode: 0o700 })
  chmodSync(path, 0o777)
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: [node] }]
  await client.send('POST', volumesPath, {
    metadata: {
      name: `pvc-${uid}`,
      annotations: { 'pv.kubernetes.io/provisioned-by': provisioner, [nodeAnnotation]: node },
    },
    spec: {
      storageClassName,
      accessModes,
      capacity: spec.resources.requests,
      persistentVolumeReclaimPolicy: reclaimPolicy,
      claimRef: { apiVersion: 'v1', kind: 'PersistentVolumeClaim', name, namespace, uid },
      ...(type === 'local' ? { local: { path } } : { hostPath: { path, type: 'DirectoryOrCreate' } }),
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
    },
  })
}
