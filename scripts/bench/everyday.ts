import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { readIfPossible } from '../../src/system/files.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { chartOf } from '../../src/apps/chart.ts'
import { parseObjects } from '../../src/apps/objects.ts'
import { MusterClient } from '../../src/client/client.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { curlHello, folderOf, inNotes, succeed, write } from '../../test/lab/application/hello.ts'
import { ownArchitecture } from '../../test/support/container-image.ts'
import { compared, type Figure, repeated, secondsOf } from './figures.ts'
import { installHello, onSite } from './hello-site.ts'

// What an owner waits for every day, at the usual size and at ten times that.

/** Each with what kubectl does instead. `node-names` is what a completion asks. */
const commands: Readonly<Record<string, string>> = {
  status: 'get nodes',
  why: 'get events',
  'get nodes': 'get nodes',
  'app status': 'get deployments --all-namespaces',
  'volume list': 'get pv',
  'node-names': "__complete drain ''",
}

/** The processor time of commands in a site folder, which reach the site through its network. */
export function measureCommands(runs: number, k3s?: string): Promise<readonly Figure[]> {
  return onSite({ nodes: 1, k3s }, async (lab) => {
    await installHello(lab)
    const seconds = async (line: string): Promise<number> => {
      const output = await succeed(lab, `unset MUSTER_ROOT MUSTER_SOCKET; bash -c "time ${line} >/dev/null"`)
      const times = [...output.matchAll(/^(?:user|sys)\s+(\d+)m([\d.]+)s$/gm)]
      return times.reduce((sum, [, minutes, rest]) => sum + 60 * Number(minutes) + Number(rest), 0)
    }
    const figures: Figure[] = []
    for (const [own, peer] of Object.entries(commands)) {
      const values = await repeated(2 * runs, () => seconds(`muster ${own}`))
      const theirs = await repeated(2 * runs, () => seconds(`kubectl ${peer}`))
      figures.push(...compared({ what: `muster ${own}`, unit: 's', values }, `kubectl ${peer}`, theirs, 2))
    }
    return figures
  })
}

/** The first `app apply` of many objects, against `helm install`. */
export function measureAppObjects(runs: number, k3s?: string): Promise<readonly Figure[]> {
  return onSite({ nodes: 1, k3s }, async (lab) => {
    const figures: Figure[] = []
    for (const count of [200, 2_000]) {
      const [own, helm]: [number[], number[]] = [[], []]
      for (let run = 0; run < runs; run++) {
        const name = `many-${count}-${run}`
        write(lab, 'many.yaml', manyObjects(count))
        write(
          lab,
          'app.yaml',
          `{ name: ${name}, version: 1.0.0, settle: 0s, parts: [{ name: all, manifests: many.yaml }] }`,
        )
        writeFileSync(
          join(folderOf(lab), 'chart.tgz'),
          chartOf('all', '1.0.0', parseObjects(manyObjects(count))),
        )
        await succeed(lab, `muster app build --arch ${ownArchitecture} --out many.app`)
        own.push(await elapsed(lab, 'muster app apply many.app'))
        helm.push(await elapsed(lab, `helm install --wait --create-namespace -n helm-${name} all chart.tgz`))
      }
      figures.push(
        ...compared(
          { what: `app apply of ${count} objects`, unit: 's', values: own },
          'helm install',
          helm,
          1.5,
        ),
      )
    }
    return figures
  })
}

function manyObjects(count: number): string {
  const kinds = [
    { kind: 'ConfigMap', data: { text: 'price list '.repeat(20) } },
    { kind: 'Secret', stringData: { key: 'value' } },
    { kind: 'ServiceAccount' },
    { kind: 'Service', spec: { clusterIP: 'None', ports: [{ port: 80 }] } },
  ]
  const objectAt = (at: number): object => ({
    apiVersion: 'v1',
    metadata: { name: `object-${at}` },
    ...kinds[at % kinds.length],
  })
  return Array.from({ length: count }, (_, at) => JSON.stringify(objectAt(at))).join('\n---\n')
}

function elapsed(lab: Lab, line: string): Promise<number> {
  return secondsOf(() => succeed(lab, line))
}

/** How long a pod is frozen for a backup of many small files that have not changed. */
export function measurePause(runs: number, k3s?: string): Promise<readonly Figure[]> {
  return onSite({ nodes: 1, k3s }, async (lab) => {
    await installHello(lab)
    const client = new MusterClient({ socket: lab.socket('h1') })
    const directory = join(lab.hosts[0]!.root, (await client.volumes()).items[0]!.path)
    const pauses = (): readonly number[] =>
      [...lab.log('h1').matchAll(/paused the pods of \S+ for (\d+) ms/g)].map(([, ms]) => Number(ms) / 1_000)
    const backUp = async (): Promise<number> => {
      const earlier = pauses().length
      assert.equal((await client.backUpVolumes({})).length, 1)
      return pauses()
        .slice(earlier)
        .reduce((sum, seconds) => sum + seconds, 0)
    }
    const figures: Figure[] = []
    let files = 0
    for (const count of [20_000, 200_000]) {
      for (; files < count; files++) {
        const folder = join(directory, `${Math.floor(files / 1_000)}`)
        if (files % 1_000 === 0) mkdirSync(folder)
        writeFileSync(join(folder, `${files}`), `receipt ${files}\n`)
      }
      await backUp()
      const values = await repeated(runs, backUp)
      figures.push({
        what: `pause for ${count} unchanged files`,
        unit: 's',
        goal: { of: 'max', most: 1 },
        values,
      })
      // An idle volume is not paused at all.
      writeFileSync(join(directory, 'busy'), '')
      const loop = 'while [ -e /data/busy ]; do echo sold >>/data/sales; /busybox sleep 1; done'
      await succeed(lab, `${inNotes} '(${loop}) >/dev/null 2>&1 &'`)
      const busy = await repeated(runs, backUp)
      rmSync(join(directory, 'busy'))
      figures.push({
        what: '  beside one that keeps changing',
        unit: 's',
        goal: { of: 'max', most: 1 },
        values: busy,
      })
    }
    return figures
  })
}

/** From the start of `config apply` until a new SSH key is where sshd reads it on three nodes, while a client is served. */
export function measureNewKey(runs: number, k3s?: string): Promise<readonly Figure[]> {
  return onSite({ nodes: 3, k3s }, async (lab) => {
    await installHello(lab)
    const path = join(lab.state.directory, 'next.yaml')
    const config = (await lab.exec('h1', ['muster', 'config', 'site'])).stdout
    const client = await lab.spawn('h1', [
      'sh',
      '-c',
      `while sleep 0.1; do ${curlHello(lab)} -f -o /dev/null; echo $? >>${path}.codes; done`,
    ])
    const keys: string[] = []
    const values = await repeated(runs, async () => {
      keys.push(
        `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl ${keys.length}`,
      )
      writeFileSync(path, `${config}ssh_authorized_keys: ${JSON.stringify(keys)}\nusers: [{name: root}]\n`, {
        mode: 0o600,
      })
      const startedAt = performance.now()
      const applied = lab.exec('h1', [
        'muster',
        'config',
        'apply',
        '--file',
        path,
        '--operator-key',
        operatorKeyOf(lab.state),
      ])
      const hasKey = ({ root }: Lab['hosts'][number]): boolean =>
        readIfPossible(join(root, 'etc/ssh/authorized_keys.d/root'))?.includes(keys.at(-1)!) === true
      while (!lab.hosts.every(hasKey) && performance.now() - startedAt < 60_000) await sleep(50)
      const seconds = (performance.now() - startedAt) / 1_000
      const { code, stderr } = await applied
      assert.equal(code, 0, stderr)
      return seconds
    })
    await client.stop()
    const codes = readFileSync(`${path}.codes`, 'utf8').trim().split('\n')
    return [
      { what: 'a new SSH key is on three nodes', unit: 's', goal: { of: 'max', most: 10 }, values },
      {
        what: `  failed requests, of ${codes.length}`,
        unit: '',
        goal: { of: 'max', most: 0 },
        values: [codes.filter((code) => code !== '0').length],
      },
    ]
  })
}
