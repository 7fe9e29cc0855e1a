import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { KubeAnswer, KubeRequest } from '../../../src/adapters/k3s/kube-api.ts'
import { localVolumeOf, type PersistentVolume } from '../../../src/adapters/k3s/volumes.ts'
import { fieldsOf, isObject } from '../../../src/core/model/json.ts'
import { defaultStorage, type LocalVolume } from '../../../src/core/model/volumes.ts'
import { demand } from '../beliefs.ts'
import { sleep } from '../sandbox/time.ts'

/** A machine as the shop sees it. */
interface ShopNode {
  readonly name: string
  readonly hasBooted: boolean
  path(path: string): string
}

/** The site as the shop sees it. */
interface ShopSite {
  readonly running: readonly ShopNode[]
  readonly clusterCount: number
  log(node: ShopNode, message: string): void
}

const volumesPath = '/api/v1/persistentvolumes'
export const claimsPath = '/api/v1/namespaces/shop/persistentvolumeclaims'
const podPath = '/api/v1/namespaces/shop/pods/till'
const provisioned = { 'pv.kubernetes.io/provisioned-by': 'rancher.io/local-path' }
const claimSettings = {
  labels: { app: 'till' },
  annotations: { 'muster/backup-pre': 'dump --password secret' },
}

/**
 * A pod that writes a rising number to two volumes, and the Kubernetes objects around it. Whenever it starts, it demands
 * the last number in both. All servers share the objects, so only one side of a split site is modelled.
 */
export class Shop {
  /** By path. */
  objects: Record<string, PersistentVolume> = {}
  last = 0
  /** The last number with which the pod has started instead of its last write. */
  rewoundTo = 0
  /** While the owner accepts a loss: the numbers with which the pod may start instead. */
  accepted: readonly [from: number, to: number] | undefined
  running: { readonly on: ShopNode; readonly volumes: readonly LocalVolume[] } | undefined
  isFrozen = false
  /** In a split site, the one machine whose API the objects stand for. */
  onlyFor: ShopNode | undefined
  /** How long restic takes for one volume. */
  stepMs = 500
  /** Called before and after each step of a backup or a move. */
  onStep: () => void = () => undefined
  /** Awaited within the steps of long operations, so a test can make one slow. */
  during: ((step?: string) => Promise<void>) | undefined
  /** The last writes that were given up for a backup. */
  readonly replaced: number[] = []
  /** The claims whose replaced data the owner has given up by name. */
  readonly discarded = new Set<string>()
  /** Since etcd was restored, these have not started k3s anew, so no kubelet of theirs knows its objects. */
  readonly behind = new Map<ShopNode, 'has old data' | 'is cleared'>()
  readonly #site: ShopSite
  readonly #claims: readonly string[]
  #serial = 0

  constructor(site: ShopSite, claims: readonly string[] = ['db', 'log']) {
    this.#claims = claims
    this.#site = site
  }

  get volumes(): readonly LocalVolume[] {
    return this.#list(volumesPath).flatMap((one) => localVolumeOf(one) ?? [])
  }

  /** Of the last move or restore. */
  get phase(): string {
    return /phase\\":\\"(\w+)/.exec(JSON.stringify(this.objects))?.[1] ?? 'done'
  }

  /** What the owner has set on the claims and their volumes. */
  get settings(): string {
    return JSON.stringify(
      this.#claims.map((name) => {
        const { metadata, spec } = this.objects[`${claimsPath}/${name}`] ?? {}
        const volume = this.objects[`${volumesPath}/${fieldsOf(spec)['volumeName'] as string}`]
        return [name, metadata?.labels, metadata?.annotations, volume?.spec.persistentVolumeReclaimPolicy]
      }),
    )
  }

  /** As when the application is uninstalled. The pod starts again once it has claims. */
  deleteClaims(): void {
    this.running = undefined
    delete this.objects[podPath]
    for (const { name, claim } of this.volumes.filter((one) => this.#claims.includes(basename(one.claim)))) {
      delete this.objects[`${claimsPath}/${basename(claim)}`]
      this.#put(`${volumesPath}/${name}`, { status: { phase: 'Released' } })
    }
  }

  async run(on: ShopNode): Promise<never> {
    for (const [index, name] of this.#claims.entries()) {
      const volumeName = `pvc-${String(index).repeat(36)}`
      const path = `${defaultStorage}/${volumeName}_shop_${name}`
      const nodeSelectorTerms = [
        { matchFields: [{ key: 'metadata.name', operator: 'In', values: [on.name] }] },
      ]
      const spec = {
        claimRef: { namespace: 'shop', name },
        local: { path },
        persistentVolumeReclaimPolicy: 'Delete',
        nodeAffinity: { required: { nodeSelectorTerms } },
      }
      this.#put(`${volumesPath}/${volumeName}`, { metadata: { annotations: provisioned }, spec })
      this.#put(`${claimsPath}/${name}`, { metadata: claimSettings, spec: { volumeName } })
      mkdirSync(on.path(path), { recursive: true })
      writeFileSync(on.path(`${path}/rows`), '0')
    }
    for (;;) await sleep(400).then(() => this.#tick())
  }

  async ask(
    { path: url, method = 'GET', body = {} }: KubeRequest,
    from: ShopNode,
  ): Promise<KubeAnswer | undefined> {
    await sleep(5)
    if (this.#site.clusterCount === 0 || from !== (this.onlyFor ?? from)) return undefined
    const [path = '', query] = url.split('?')
    if (query === 'dryRun=All') return { status: 201, body }
    if (method !== 'GET') {
      const status = this.#write(method, path, body)
      if (!JSON.stringify([path, body]).includes('muster-volumes')) this.onStep()
      if (path.startsWith(volumesPath)) await this.during?.()
      await sleep(5)
      return { status, body }
    }
    if (/\/(nodes|pods|persistentvolume(claim)?s)$/.test(path))
      return { status: 200, body: { items: this.#list(path) } }
    return { status: this.objects[path] ? 200 : 404, body: this.objects[path] }
  }

  /** Kubernetes collects the pods of a Node that is deleted, which no kubelet can finish any more. */
  deleteNode({ name }: ShopNode): void {
    const { nodeName } = (this.objects[podPath]?.spec ?? {}) as { nodeName?: string }
    if (nodeName === name) delete this.objects[podPath]
  }

  #write(
    method: string,
    path: string,
    body: Partial<PersistentVolume> & { gracePeriodSeconds?: number },
  ): number {
    const own = method === 'POST' ? `${path}/${body.metadata?.name}` : path
    const before = this.objects[own]
    if (method === 'POST') return before ? 409 : this.#put(own, body)
    if (before === undefined) return 404
    const { resourceVersion = before.metadata.resourceVersion } = body.metadata ?? {}
    if (resourceVersion !== before.metadata.resourceVersion) return 409
    if (method === 'DELETE')
      demand(
        before.spec.persistentVolumeReclaimPolicy !== 'Delete',
        'data',
        'the provisioner deletes a volume',
      )
    this.#put(own, method === 'PATCH' ? body : { metadata: { deletionTimestamp: String(Date.now()) } })
    if (body.gracePeriodSeconds === 0 || 'finalizers' in (body.metadata ?? {})) delete this.objects[own]
    return 200
  }

  #put(path: string, change: object): number {
    const resourceVersion = String(++this.#serial)
    const before = this.objects[path] ?? {
      metadata: { name: basename(path), namespace: 'shop', uid: resourceVersion },
    }
    this.objects[path] = merged(merged(before, change), { metadata: { resourceVersion } }) as PersistentVolume
    return 201
  }

  get #nodes(): readonly ShopNode[] {
    return this.onlyFor ? [this.onlyFor] : this.#site.running
  }

  #list(path: string): readonly PersistentVolume[] {
    const status = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] }
    if (path.endsWith('nodes'))
      return this.#nodes.map(({ name }) => ({ metadata: { name }, spec: {}, status }))
    return Object.entries(this.objects).flatMap(([key, one]) =>
      basename(dirname(key)) === basename(path) ? one : [],
    )
  }

  /** What local-path does. */
  #reclaim(): void {
    for (const volume of this.#list(volumesPath)) {
      const { metadata, spec, status } = volume
      if (status?.phase !== 'Released' || spec.persistentVolumeReclaimPolicy !== 'Delete') continue
      const { name, node, path } = localVolumeOf(volume)!
      const on = this.#nodes.find((one) => one.name === node)
      if (!on || Object.entries(provisioned).some(([key, value]) => metadata.annotations?.[key] !== value))
        continue
      rmSync(on.path(path), { recursive: true, force: true })
      delete this.objects[`${volumesPath}/${name}`]
    }
  }

  #tick(): void {
    this.#reclaim()
    if (this.running && !this.isFrozen) {
      const { on, volumes } = this.running
      this.last = ++this.#serial
      for (const { path } of volumes) writeFileSync(on.path(`${path}/rows`), String(this.last))
    }
    const pod = this.objects[podPath]
    const { nodeName } = (pod?.spec ?? {}) as { nodeName?: string }
    const volumes = this.volumes.filter(
      ({ claim, isReleased }) => !isReleased && this.#claims.includes(basename(claim)),
    )
    const on = this.#nodes.find(
      ({ name }) => volumes.filter(({ node }) => node === name).length === this.#claims.length,
    )
    if (pod === undefined) {
      this.running = undefined
      const spec = {
        nodeName: on?.name,
        volumes: this.#claims.map((claimName) => ({ persistentVolumeClaim: { claimName } })),
      }
      if (on) this.#put(podPath, { metadata: { ownerReferences: [{ controller: true }] }, spec })
    } else if (pod.metadata.deletionTimestamp !== undefined) {
      if (
        Date.now() - Number(pod.metadata.deletionTimestamp) > 2_000 &&
        this.#nodes.some(({ name }) => name === nodeName)
      )
        delete this.objects[podPath]
    } else if (
      !this.running &&
      on?.hasBooted &&
      !this.behind.has(on) &&
      on.name === nodeName &&
      volumes.every(({ path }) => existsSync(on.path(path)))
    )
      this.#start(on, volumes)
  }

  #start(on: ShopNode, volumes: readonly LocalVolume[]): void {
    const [found = -1, other = found] = volumes.map(({ path }) =>
      Number(readFileSync(on.path(`${path}/rows`), 'utf8')),
    )
    const [from, to] = this.accepted ?? [this.last, this.last]
    demand(found === other, 'data', `the volumes of one pod have ${found} and ${other}`)
    demand(
      found === this.last || (found >= from && found <= to),
      'data',
      `the pod starts with ${found}, not ${from} to ${to}`,
    )
    this.#site.log(on, `the pod starts with ${found}`)
    if (found !== this.last) {
      this.rewoundTo = found
      this.replaced.push(this.last)
    }
    this.last = found
    this.running = { on, volumes }
    this.isFrozen = false
  }
}

function merged(before: unknown, change: unknown): unknown {
  if (!isObject(before) || !isObject(change)) return change
  return {
    ...before,
    ...Object.fromEntries(Object.entries(change).map(([key, value]) => [key, merged(before[key], value)])),
  }
}
