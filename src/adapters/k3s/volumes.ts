import { basename, dirname, join, resolve } from 'node:path'
import { marksOf } from '../../core/backups/claim-marks.ts'
import { fieldsOf, isObject, parseJson } from '../../core/model/json.ts'
import {
  directoryOf,
  directoryPattern,
  isSystemState,
  type LocalVolume,
  type OtherStorage,
} from '../../core/model/volumes.ts'
import { exists, namesIn, writeFailureOf } from '../../system/files.ts'
import type { KubeApi } from './kube-api.ts'
import { type KubeObject, listAll } from './kube-objects.ts'
import type { K3sLayout } from './layout.ts'

/** How this node's disk differs from the cluster's list. */
export interface DiskFindings {
  readonly missing: readonly LocalVolume[]
  readonly orphaned: readonly LocalVolume[]
  readonly readOnly?: readonly LocalVolume[]
}

export interface Requirement {
  readonly key: string
  readonly operator: string
  readonly values?: readonly string[]
}

export interface PersistentVolume {
  readonly metadata: Partial<KubeObject['metadata']> & {
    readonly name: string
    readonly creationTimestamp?: string
  }
  readonly spec: {
    readonly accessModes?: readonly string[]
    readonly capacity?: { readonly storage: string }
    readonly storageClassName?: string
    readonly persistentVolumeReclaimPolicy?: string
    readonly claimRef?: { readonly namespace: string; readonly name: string }
    readonly local?: { readonly path: string }
    readonly hostPath?: { readonly path: string }
    readonly nodeAffinity?: {
      readonly required?: {
        readonly nodeSelectorTerms: readonly Partial<
          Record<'matchExpressions' | 'matchFields', readonly Requirement[]>
        >[]
      }
    }
  }
  readonly status?: { readonly phase?: string }
}

/** A provisioner deletes only the volumes that name it. Unlike the reclaim policy, that is nothing that owners set. */
export const provisioners = {
  key: 'pv.kubernetes.io/provisioned-by',
  plain: 'rancher.io/local-path',
  guarded: 'muster/local-path',
} as const

const writersKey = 'muster/writers'
const writersKept = 8

const metadata = { name: 'muster-volumes' }
const configMaps = '/api/v1/namespaces/kube-system/configmaps'
const configMap = `${configMaps}/${metadata.name}`
const rbac = '/apis/rbac.authorization.k8s.io/v1/namespaces/kube-system'

/** The cluster's local volumes. Only servers may list PersistentVolumes, so they keep a ConfigMap for the workers. */
export class Volumes {
  readonly #layout: K3sLayout
  readonly #api: Pick<KubeApi, 'ask'>
  /** Up to which version the changes of this node's pods have been read. */
  #podsVersion = ''

  constructor(layout: K3sLayout, api: Pick<KubeApi, 'ask'>) {
    this.#layout = layout
    this.#api = api
  }

  /** Undefined if the API does not respond, or no server has published the list. */
  async list(as: 'server' | 'agent'): Promise<readonly LocalVolume[] | undefined> {
    if (as === 'agent') {
      const data = await this.#published(as)
      return data && volumesIn(data)
    }
    const answer = await this.#api.ask(as, { path: '/api/v1/persistentvolumes' })
    const { items } = (answer?.body ?? {}) as { readonly items?: readonly PersistentVolume[] }
    const volumes = items?.flatMap((volume) => localVolumeOf(volume) ?? [])
    return volumes?.some(({ shape }) => shape) ? this.#annotated(volumes) : volumes
  }

  /** On a server: the volumes that local-path would erase with their claim. Cheap enough to ask every second. */
  async unguarded(): Promise<readonly string[]> {
    const answer = await this.#api.ask('server', { path: '/api/v1/persistentvolumes', mayLag: true })
    const { items = [] } = (answer?.body ?? {}) as { readonly items?: readonly PersistentVolume[] }
    return items.flatMap((volume) => (localVolumeOf(volume)?.isGuarded === false ? volume.metadata.name : []))
  }

  /** On a server. Whatever fails is retried by the next call. */
  async publish(volumes: readonly LocalVolume[]): Promise<void> {
    const data = {
      volumes: JSON.stringify(volumes.filter(({ node }) => node !== '')),
      unpinned: JSON.stringify(volumes.filter(({ node }) => node === '')),
    }
    const before = await this.#published('server')
    if (before?.volumes === data.volumes && before.unpinned === data.unpinned) return
    if (before !== undefined)
      return void (await this.#api.ask('server', { path: configMap, method: 'PATCH', body: { data } }))
    const rules = [
      { apiGroups: [''], resources: ['configmaps'], resourceNames: [metadata.name], verbs: ['get'] },
    ]
    const binding = {
      roleRef: { kind: 'Role', ...metadata },
      subjects: [{ kind: 'Group', name: 'system:nodes' }],
    }
    for (const [path, content] of [
      [`${rbac}/roles`, { rules }],
      [`${rbac}/rolebindings`, binding],
      [configMaps, { data }],
    ] as const) {
      const answer = await this.#api.ask('server', { path, method: 'POST', body: { metadata, ...content } })
      if (answer?.status !== 201 && answer?.status !== 409) return
    }
  }

  /** On a server. Returns whether it has worked. */
  async setGuarded(name: string, isGuarded: boolean): Promise<boolean> {
    const annotations = { [provisioners.key]: provisioners[isGuarded ? 'guarded' : 'plain'] }
    const path = `/api/v1/persistentvolumes/${name}`
    const answer = await this.#api.ask('server', {
      path,
      method: 'PATCH',
      body: { metadata: { annotations } },
    })
    return answer?.status === 200
  }

  /** On a server: what pods mount writably besides these volumes. Undefined if the API does not respond. */
  async others(known: readonly LocalVolume[]): Promise<readonly OtherStorage[] | undefined> {
    const pods = await listAll((path) => this.#api.ask('server', { path }), '/api/v1/pods')
    const found = pods
      ?.flatMap(storageOf)
      .filter(({ namespace, name }) => !isBound(known, `${namespace}/${name}`))
    return found && [...new Map(found.map((one) => [JSON.stringify(one), one])).values()]
  }

  /**
   * The paths that this node's pods have mounted writably since the last call, besides the volumes of local-path. It
   * replays their changes, so it also finds a pod that was deleted meanwhile.
   */
  async mountedPaths(node: string, known: readonly LocalVolume[]): Promise<readonly string[]> {
    const pods = `/api/v1/pods?fieldSelector=${encodeURIComponent(`spec.nodeName=${node}`)}`
    // A short watch gets no bookmark, so a list supplies the version at which the next one starts.
    const now = (await this.#api.ask('agent', { path: `${pods}&limit=1` }))?.body as
      | Partial<KubeObject>
      | undefined
    if (!now?.metadata?.resourceVersion) return []
    const watch = `${pods}&watch=true&timeoutSeconds=1&resourceVersion=${this.#podsVersion}`
    const answer = await this.#api.ask('agent', { path: watch, isWatch: true })
    if (answer?.status !== 200) return []
    const events = answer.body as readonly PodEvent[]
    // Without a version, a watch begins with all pods that exist.
    this.#podsVersion = events.some(({ type }) => type === 'ERROR') ? '' : now.metadata.resourceVersion
    const paths = new Set<string>()
    const claims = new Set<string>()
    for (const { kind, namespace, name } of events.flatMap(({ type, object }) =>
      type === 'ERROR' ? [] : storageOf(object),
    )) {
      if (kind === 'hostPath') paths.add(name)
      if (
        kind === 'claim' &&
        !isBound(
          known.filter(({ shape }) => shape),
          `${namespace}/${name}`,
        )
      )
        claims.add(`/api/v1/namespaces/${namespace}/persistentvolumeclaims/${name}`)
    }
    const specAt = async <Spec>(path: string): Promise<Spec | undefined> =>
      ((await this.#api.ask('agent', { path }))?.body as { readonly spec?: Spec } | undefined)?.spec
    for (const claim of claims) {
      const name = (await specAt<{ volumeName?: string }>(claim))?.volumeName
      const spec = name
        ? await specAt<PersistentVolume['spec']>(`/api/v1/persistentvolumes/${name}`)
        : undefined
      const path = (spec?.hostPath ?? spec?.local)?.path
      if (path) paths.add(resolve('/', path))
    }
    return [...paths]
  }

  /** Compares the list with the disk of this node, which has this name. */
  async inspect(volumes: readonly LocalVolume[], node: string): Promise<DiskFindings> {
    const { root, data } = this.#layout
    const onDisk = (path: string): string => (path.startsWith(root) ? path : join(root, path))
    const provisioned = volumes.filter(({ path }) => directoryPattern.test(basename(path)))
    const missing: LocalVolume[] = []
    for (const volume of volumes.filter((one) => one.node === node && one.path !== ''))
      if (!(await exists(onDisk(volume.path)))) missing.push(volume)
    const known = new Set(provisioned.map(({ path }) => basename(path)))
    const orphaned: LocalVolume[] = []
    const parents = provisioned.filter((one) => one.node === node).map(({ path }) => dirname(onDisk(path)))
    for (const parent of new Set([join(data, 'storage'), ...parents]))
      for (const entry of await namesIn(parent)) {
        const [, name, namespace, claim] = directoryPattern.exec(entry) ?? []
        if (name !== undefined && !known.has(entry))
          orphaned.push({
            name,
            claim: `${namespace}/${claim}`,
            node,
            path: join(parent, entry),
            createdAt: 0,
          })
      }
    const readOnly: LocalVolume[] = []
    for (const volume of provisioned.filter((one) => one.node === node))
      if ((await writeFailureOf(dirname(onDisk(volume.path)))) !== undefined) readOnly.push(volume)
    return { missing, orphaned, readOnly }
  }

  async #annotated(volumes: readonly LocalVolume[]): Promise<readonly LocalVolume[] | undefined> {
    const answer = await this.#api.ask('server', { path: '/api/v1/persistentvolumeclaims' })
    const { items } = (answer?.body ?? {}) as { readonly items?: readonly Claim[] }
    const claims = new Map(items?.map((one) => [`${one.metadata.namespace}/${one.metadata.name}`, one]))
    const claimOf = ({ name, claim, isReleased }: LocalVolume): Claim['metadata'] | undefined => {
      const found = claims.get(claim)
      return !isReleased && (found?.spec?.volumeName ?? name) === name ? found?.metadata : undefined
    }
    const published = volumes.some((one) => one.shape && !claimOf(one))
      ? await this.#published('server')
      : undefined
    const earlier = published ? volumesIn(published) : []
    return (
      items &&
      volumes.map((volume) => {
        const claim = claimOf(volume)
        const before = earlier.find((one) => one.name === volume.name && one.claim === volume.claim)
        if (!claim && volume.shape && before) {
          // Its last backup is taken as its claim has asked, and keeps that claim's settings.
          const { shape, isEphemeral, annotations } = before
          return {
            ...volume,
            shape: { ...volume.shape, ...marksOf(shape ?? {}) },
            ...(isEphemeral && { isEphemeral }),
            ...(annotations && { annotations }),
          }
        }
        const own = Object.entries(claim?.annotations ?? {}).filter(([key]) =>
          key.startsWith('muster/backup'),
        )
        return {
          ...volume,
          ...(volume.shape && claim && { shape: { ...volume.shape, ...marksOf(claim) } }),
          ...(claim?.ownerReferences?.some(({ kind, controller }) => kind === 'Pod' && controller) && {
            isEphemeral: true,
          }),
          ...(own.length > 0 && { annotations: Object.fromEntries(own) }),
        }
      })
    )
  }

  async #published(as: 'server' | 'agent'): Promise<Published | undefined> {
    const answer = await this.#api.ask(as, { path: configMap })
    const { volumes, unpinned = '[]' } =
      (answer?.body as { readonly data?: Partial<Published> } | undefined)?.data ?? {}
    return volumes === undefined ? undefined : { volumes, unpinned }
  }
}

/** Lists as JSON. A node of 0.5.0 would call a volume without a node stranded, so those are apart. */
interface Published {
  readonly volumes: string
  readonly unpinned: string
}

function volumesIn({ volumes, unpinned }: Published): readonly LocalVolume[] {
  return [volumes, unpinned].flatMap((text) => JSON.parse(text) as readonly LocalVolume[])
}

function isBound(volumes: readonly LocalVolume[], claim: string): boolean {
  return volumes.some((one) => one.claim === claim && !one.isReleased)
}

interface Claim extends Pick<KubeObject, 'metadata'> {
  readonly spec?: { readonly volumeName?: string }
}

interface PodEvent {
  readonly type: string
  readonly object: KubeObject
}

/** These sources of a pod's volume end with the pod. */
const transientSources = [
  'emptyDir',
  'ephemeral',
  'configMap',
  'secret',
  'downwardAPI',
  'projected',
  'image',
  'gitRepo',
]

interface MountingPod {
  readonly nodeName?: string
  readonly containers?: readonly {
    readonly volumeMounts?: readonly {
      readonly name: string
      readonly readOnly?: boolean
      readonly subPath?: string
    }[]
  }[]
  readonly initContainers?: MountingPod['containers']
  readonly volumes?: readonly {
    readonly name: string
    readonly hostPath?: { readonly path: string; readonly type?: string }
    readonly persistentVolumeClaim?: { readonly claimName: string }
  }[]
}

function storageOf({ metadata: { namespace = '' }, spec }: KubeObject): readonly OtherStorage[] {
  const { nodeName, containers = [], initContainers = [], volumes = [] } = (spec ?? {}) as MountingPod
  const mounts = [...containers, ...initContainers].flatMap(({ volumeMounts = [] }) => volumeMounts)
  return volumes.flatMap((volume): readonly OtherStorage[] => {
    const { name, hostPath, persistentVolumeClaim: claim } = volume
    const uses = mounts.filter((one) => one.name === name && !one.readOnly)
    if (!nodeName || uses.length === 0) return []
    if (claim) return [{ kind: 'claim', namespace, name: claim.claimName }]
    // A CSI driver that provides secrets is read-only by its source.
    const isReadOnly = Object.values(volume).some((source) => fieldsOf(source)['readOnly'] === true)
    if (isReadOnly || transientSources.some((source) => source in volume)) return []
    if (!hostPath) return [{ kind: 'volume', namespace, name }]
    if (/Socket|Device/.test(hostPath.type ?? '')) return []
    const whole = resolve('/', hostPath.path)
    const paths = isSystemState(whole) ? uses.map(({ subPath = '' }) => resolve(whole, subPath)) : [whole]
    return paths
      .filter((path) => !isSystemState(path))
      .map((path) => ({ kind: 'hostPath', namespace, name: path }))
  })
}

export function localVolumeOf({
  metadata: { name, creationTimestamp = '', annotations },
  spec,
  status,
}: PersistentVolume): LocalVolume | undefined {
  const nodes = (spec.nodeAffinity?.required?.nodeSelectorTerms ?? [])
    .flatMap(({ matchExpressions = [], matchFields = [] }) => [...matchExpressions, ...matchFields])
    .filter(
      ({ key, operator }) => operator === 'In' && ['kubernetes.io/hostname', 'metadata.name'].includes(key),
    )
    .flatMap(({ values = [] }) => values)
  const node = new Set(nodes).size === 1 ? nodes[0]! : ''
  const { claimRef, local, hostPath, storageClassName: storageClass = '', capacity, accessModes } = spec
  if (node === '' && !(local ?? hostPath)) return undefined
  const { persistentVolumeReclaimPolicy: reclaimPolicy } = spec
  const provisioner = annotations?.[provisioners.key]
  const isOfLocalPath = provisioner === provisioners.plain || provisioner === provisioners.guarded
  const isProvisioned =
    node !== '' && claimRef !== undefined && directoryPattern.exec(basename(local?.path ?? ''))?.[1] === name
  return {
    name,
    claim: claimRef === undefined ? '' : `${claimRef.namespace}/${claimRef.name}`,
    node,
    path: (local ?? hostPath)?.path ?? '',
    createdAt: Date.parse(creationTimestamp) / 1_000 || 0,
    ...(isProvisioned && {
      shape: { storageClass, capacity: capacity?.storage ?? '', accessModes, reclaimPolicy },
    }),
    ...((status?.phase === 'Released' || status?.phase === 'Failed') && { isReleased: true }),
    ...(isOfLocalPath && { isGuarded: provisioner === provisioners.guarded }),
    ...(annotations?.[writersKey] && { writers: writersIn(annotations) }),
  }
}

type Annotations = PersistentVolume['metadata']['annotations']

/** The annotation that also records this node for the generation of this path. */
export function writersWith(annotations: Annotations, path: string, node: string): Record<string, string> {
  const all = Object.entries({ ...writersIn(annotations), [directoryOf(path).generation]: node })
  return { [writersKey]: JSON.stringify(Object.fromEntries(all.slice(-writersKept))) }
}

function writersIn(annotations: Annotations): Readonly<Record<number, string>> {
  const found = parseJson(annotations?.[writersKey] ?? '')
  return isObject(found) ? (found as Record<number, string>) : {}
}
