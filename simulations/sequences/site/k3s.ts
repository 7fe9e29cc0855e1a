import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { Volumes } from '../../../src/adapters/k3s/volumes.ts'
import type { Kubernetes } from '../../../src/components/kubernetes.ts'
import type { DataOrigin } from '../../../src/core/k3s/types.ts'
import type { Backups, Distribution, KubeNode } from '../../../src/core/ports.ts'
import { databaseOf, secretsOf } from '../../world/k3s-data.ts'
import type { Snapshot } from '../../world/k3s-parts.ts'
import { sleep } from '../sandbox/time.ts'
import type { Machine } from './machine.ts'

const checksumBytes = 32
const restoreMs = 2_000

async function* encoded(
  { writes, authority, hasNewKeys }: Snapshot,
  objects?: object,
): AsyncGenerator<Uint8Array> {
  const database = Buffer.from(JSON.stringify({ writes, authority, hasNewKeys, objects }))
  yield Buffer.concat([database, hash('sha256', database, 'buffer')])
}

/** The simulator's k3s, whose snapshots go through the agent's real backup files. */
export function distributionOf(machine: Machine, backups: () => Backups): Distribution {
  const { site, index } = machine
  const { k3s } = site
  const putAside = async (origin: DataOrigin | null | undefined): Promise<void> => {
    const database = databaseOf(k3s.placeOf(index))
    if (!origin || !database) return
    const secrets = secretsOf(database.authority, database.hasNewKeys)
    await backups().sealAside(encoded(database), { ...origin, secrets })
  }
  return {
    async run(step) {
      await sleep(10)
      if (step.kind === 'restore' && !k3s.placeOf(index).made.has(step.grant)) {
        k3s.run(index, step, 'stopped')
        if (step.source.kind === 'backup') {
          const path = machine.path('/var/lib/rancher/snapshot.db')
          await backups().unpack(step.source, path)
          machine.unpacked = JSON.parse(readFileSync(path).subarray(0, -checksumBytes).toString()) as Snapshot
          if (site.shop)
            Object.assign(site.shop, {
              objects: Reflect.get(machine.unpacked, 'objects') as unknown,
              running: undefined,
            })
          for (const other of site.shop?.onlyFor ? [] : site.machines)
            if (k3s.placeOf(other.index).files !== '') site.shop?.behind.set(other, 'has old data')
        }
        await site.shop?.during?.('restoring')
        await sleep(restoreMs)
        await putAside(step.before)
      }
      if (step.kind === 'clear') {
        k3s.run(index, { kind: 'stop' })
        await putAside(step.sealAs)
      }
      const behind = site.shop?.behind
      if ((step.kind === 'clear' || step.kind === 'restore') && behind?.has(machine))
        behind.set(machine, 'is cleared')
      if (step.kind === 'start' && behind?.get(machine) === 'is cleared') behind.delete(machine)
      if (step.kind === 'start' && step.role !== 'agent' && !machine.manifest.isWithheld)
        site.appliedManifests.push(machine.manifest.checksum)
      return k3s.run(index, step)
    },
    observe: async () => k3s.observe(index),
    async snapshot() {
      await sleep(100)
      const { etcd } = machine
      return etcd && { revision: etcd.writes.length, parts: encoded(etcd, site.shop?.objects) }
    },
    kubeconfig: async () => undefined,
    version: async () => 'v1',
  }
}

const nothing = async (): Promise<undefined> => undefined
const done = async (): Promise<boolean> => true

/** A Kubernetes without pods or volumes but the shop's, and with the one manifest that the site's file writes. */
export function kubernetesOf(machine: Machine): Kubernetes {
  const { appliedManifests, shop } = machine.site
  const find = async (name: string): Promise<KubeNode> => {
    return {
      name,
      uid: name,
      kubelet: 'ready',
      addresses: [],
      takesPods: true,
      drainedFor: '',
      hasServerMarks: false,
    }
  }
  return {
    nodes: {
      all: nothing,
      find,
      pods: async () => [],
      isLastReplica: done,
      cordon: done,
      release: done,
      evict: nothing,
      removeServerMarks: done,
      setWitnessTaint: done,
      setLost: done,
      delete: done,
    },
    manifests: {
      list: async () => [{ path: 'shop.yaml', addon: 'shop', ...machine.manifest }],
      applied: async () => machine.etcd && new Map([['shop', appliedManifests.at(-1) ?? '']]),
      async setWithheld({ checksum }, isWithheld) {
        if (machine.manifest.isWithheld && !isWithheld) appliedManifests.push(checksum)
        machine.manifest = { checksum, isWithheld }
      },
    },
    names: { onNode: nothing, inPods: nothing },
    volumes: shop
      ? new Volumes(layoutUnder(machine.name), { ask: (_, request) => shop.ask(request, machine) })
      : {
          list: async () => [],
          unguarded: async () => [],
          others: async () => [],
          mountedPaths: async () => [],
          inspect: async () => ({ missing: [], orphaned: [] }),
          publish: nothing,
          setGuarded: done,
        },
    probe: { install: nothing, remove: nothing, check: async () => ({ kind: 'working' }) },
    nodeStatus: { publish: done, markUnknown: done, record: done },
    rollouts: machine.site.rolloutApi,
    hasApps: async () => machine.appCluster && Object.keys(machine.appCluster.records).length > 0,
    deleteShutdownPods: nothing,
    guardHostPaths: done,
    addons: async () => [],
    syncUpstreamDns: () => Promise.resolve(undefined),
    externalIp: { publish: nothing },
  }
}
