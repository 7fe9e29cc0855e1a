// What an hour costs a machine on which nothing happens but the backups.
import { randomUUID } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterClient } from '../../src/client/client.ts'
import { defaultStorage } from '../../src/core/model/volumes.ts'
import { agentPid } from '../../src/lab/hosts.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { succeed, write } from '../../test/lab/application/hello.ts'
import { compared, type Figure, repeated } from './figures.ts'
import { installHello, onSite } from './hello-site.ts'
import { hostMegabytes, sharedMegabytes } from './memory.ts'
import { kubernetesPids, type Usage, usageDuring } from './usage.ts'
import { previousRelease } from '../../test/lab/support/release.ts'

export interface RestOptions {
  readonly runs: number
  /** A single server backs up etcd every 240 s, so a multiple of that counts those backups fairly. */
  readonly seconds: number
  readonly k3s: string | undefined
}

const settleMs = 30_000
const costs = [
  { key: 'cpuSeconds', title: 'processor time', unit: 's/h' },
  { key: 'writtenMB', title: 'written to disk', unit: 'MB/h' },
] as const

interface Hour {
  readonly muster: Usage
  readonly kubernetes: Usage
  readonly memoryMB: number
}

/** One node with an application and a volume: against its Kubernetes with the agent stopped, and against a release. */
export async function measureRest(options: RestOptions, released: string): Promise<readonly Figure[]> {
  const { k3s } = options
  const withHello = <T>(program: readonly string[] | undefined, work: (lab: Lab) => Promise<T>): Promise<T> =>
    onSite({ nodes: 1, k3s, ...(program && { program }) }, (lab) => installHello(lab).then(() => work(lab)))
  // Side by side, because the speed of a shared machine drifts by more than these differ.
  const [alone, hours, before] = await withHello(undefined, (plain) =>
    withHello(undefined, (own) =>
      withHello([process.execPath, released], (old) =>
        Promise.all([measureAlone(plain, options), measureHours(own, options), measureHours(old, options)]),
      ),
    ),
  )
  return [
    ...costs.flatMap(({ key, title, unit }): Figure[] => {
      const own = alone.map(({ kubernetes }) => kubernetes[key])
      const caused = hours.map(
        ({ muster, kubernetes }, run) => muster[key] + Math.max(0, kubernetes[key] - own[run]!),
      )
      return [
        { what: `at rest, ${title}`, unit, values: hours.map(({ muster }) => muster[key]) },
        { what: `  ${previousRelease}`, unit, values: before.map(({ muster }) => muster[key]) },
        ...compared(
          { what: '  with its load on Kubernetes', unit, values: caused },
          'Kubernetes alone',
          own,
          0.1,
        ),
      ]
    }),
    ...compared(
      { what: 'at rest, memory', unit: 'MB', values: hours.map(memoryOf) },
      previousRelease,
      before.map(memoryOf),
      1,
    ),
    { what: '  Kubernetes alone', unit: 'MB', values: alone.map(memoryOf) },
  ]
}

/** The same with ten times the pods and volumes. The pods stay pending, because no small machine could run them. */
export function measureScale(options: RestOptions): Promise<readonly Figure[]> {
  return onSite({ nodes: 1, k3s: options.k3s }, async (lab) => {
    await installHello(lab)
    await addWorkloads(lab, 0, 10)
    const small = await measureHours(lab, options)
    await addWorkloads(lab, 10, 100)
    const large = await measureHours(lab, options)
    const row = (title: string, unit: string, of: (hour: Hour) => number): Figure[] =>
      compared(
        { what: `500 pods and 100 volumes, ${title}`, unit, values: large.map(of) },
        '50 and 10',
        small.map(of),
        10,
      )
    return [
      ...costs.flatMap(({ key, title, unit }) => row(title, unit, ({ muster }) => muster[key])),
      ...row('memory', 'MB', memoryOf),
    ]
  })
}

/** Each is an idle time, extrapolated, and one backup of all volumes. */
function measureHours(lab: Lab, { runs, seconds }: RestOptions): Promise<Hour[]> {
  return repeated(runs, async () => {
    const backups = await usageDuring(lab, () => backUpVolumes(lab))
    await sleep(settleMs)
    const idle = await usageDuring(lab, () => sleep(1_000 * seconds))
    const { cpuSeconds, writtenMB } = perHour(idle.muster, seconds)
    return {
      muster: {
        cpuSeconds: cpuSeconds + backups.muster.cpuSeconds,
        writtenMB: writtenMB + backups.muster.writtenMB,
      },
      kubernetes: perHour(idle.kubernetes, seconds),
      memoryMB: hostMegabytes(lab)[0]!,
    }
  })
}

/** Stops the agent for good. */
function measureAlone(lab: Lab, { runs, seconds }: RestOptions): Promise<Omit<Hour, 'muster'>[]> {
  process.kill(agentPid(lab.state, lab.hosts[0]!)!, 'SIGSTOP')
  return repeated(runs, async () => {
    await sleep(settleMs)
    const { kubernetes } = await usageDuring(lab, () => sleep(1_000 * seconds))
    return { kubernetes: perHour(kubernetes, seconds), memoryMB: sharedMegabytes(kubernetesPids(lab)) }
  })
}

function memoryOf({ memoryMB }: Pick<Hour, 'memoryMB'>): number {
  return memoryMB
}

function perHour({ cpuSeconds, writtenMB }: Usage, seconds: number): Usage {
  return { cpuSeconds: (3_600 * cpuSeconds) / seconds, writtenMB: (3_600 * writtenMB) / seconds }
}

function backUpVolumes(lab: Lab): Promise<readonly unknown[]> {
  return new MusterClient({ socket: lab.socket('h1') }).backUpVolumes({})
}

/** Each is five pods, a Service and a volume, which is backed up. */
export async function addWorkloads(lab: Lab, from: number, to: number): Promise<void> {
  const items = Array.from({ length: to - from }, (_, at) => workload(lab, `load-${from + at}`)).flat()
  write(lab, 'load.json', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  await succeed(lab, 'kubectl create -n hello --validate=false -f load.json')
  const { length } = await backUpVolumes(lab)
  if (length <= to) throw new Error(`only ${length} volumes are backed up`)
}

/** Five pods, a Service, and a volume as local-path provisions it. */
function workload(lab: Lab, name: string): readonly object[] {
  const volumeName = `pvc-${randomUUID()}`
  const path = `${defaultStorage}/${volumeName}_hello_${name}`
  mkdirSync(join(lab.hosts[0]!.root, path))
  writeFileSync(join(lab.hosts[0]!.root, path, 'rows'), name)
  const [labels, size] = [{ app: name }, { storage: '1Mi' }]
  const object = (kind: string, own: string, spec: object): object => ({
    apiVersion: 'v1',
    kind,
    metadata: { name: own, labels },
    spec,
  })
  const storage = { storageClassName: 'local-path', accessModes: ['ReadWriteOnce'] }
  const nodeSelectorTerms = [
    { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['h1'] }] },
  ]
  const pod = { schedulerName: 'none', containers: [{ name, image: 'example.com/notes:1' }] }
  return [
    object('PersistentVolume', volumeName, {
      ...storage,
      capacity: size,
      local: { path },
      claimRef: { namespace: 'hello', name },
      nodeAffinity: { required: { nodeSelectorTerms } },
    }),
    object('PersistentVolumeClaim', name, { ...storage, volumeName, resources: { requests: size } }),
    object('Service', name, { selector: labels, ports: [{ port: 80 }] }),
    ...[1, 2, 3, 4, 5].map((replica) => object('Pod', `${name}-${replica}`, pod)),
  ]
}
