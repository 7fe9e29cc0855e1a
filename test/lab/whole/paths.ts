import assert from 'node:assert/strict'
import { systemDirectory } from '../../../src/core/model/volumes.ts'
import { timeFactor } from '../../support/time-factor.ts'
import type { Owner } from './owner.ts'

// Holds the admission of host paths against a reboot: a pod writes to every path of the OS that the API admits.

const directories = `{ find / -maxdepth 3 \\( -path /proc -o -path /sys -o -path /dev -o -path '/usr/*/*' -o -path '/etc/*/*' \\) -prune -o -type d -print
  findmnt -rno TARGET; } | grep -Ev '^/(proc|sys|run|dev)(/|$)|kubelet|[^[:alnum:]/._-]' | sort -u`

function podOf(name: string, paths: readonly string[], more: object, command?: string): object {
  const volumeMounts = paths.map((_, at) => ({ name: `v${at}`, mountPath: `/paths/${at}` }))
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: {
      restartPolicy: 'Never',
      containers: [
        {
          name: 'a',
          image: 'a',
          volumeMounts,
          command: ['/busybox', 'sh', '-c', command ?? 'true'],
          ...more,
        },
      ],
      volumes: paths.map((path, at) => ({ name: `v${at}`, hostPath: { path } })),
    },
  }
}

function volumeOf(name: string, path: string): object {
  const spec = { hostPath: { path }, accessModes: ['ReadWriteOnce'], capacity: { storage: '1Mi' } }
  return { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name }, spec }
}

/** Returns the check for after the host's reboot. */
export async function writeEverywhere(owner: Owner, host: string): Promise<() => Promise<void>> {
  const create = async (items: readonly object[], ...flags: string[]): Promise<string> => {
    const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
    const command = ['kubectl', 'create', '--validate=false', '-f', '-', '-o', 'name', ...flags]
    return (await owner.lab.exec(host, command, list, { timeoutMs: 300_000 * timeFactor })).stdout
  }
  const paths = (await owner.on(host, directories))
    .split('\n')
    .map((path) => `${path.replace(/\/$/, '')}/of-a-pod`)
  const trials = paths.flatMap((path, at) => [podOf(`p${at}`, [path], {}), volumeOf(`p${at}`, path)])
  const created = (await create(trials, '--dry-run=server')).split('\n')
  // A pod may reach the system's own directories, such as /etc and /tmp. No volume may be there.
  const admitted = paths.filter(
    (path, at) =>
      created.includes(`persistentvolume/p${at}`) ||
      (created.includes(`pod/p${at}`) && !systemDirectory.test(path)),
  )
  assert.ok(
    admitted.includes('/var/lib/rancher/of-a-pod') && paths.includes('/var/lib/of-a-pod'),
    admitted.join(' '),
  )
  const writable = (
    await owner.on(
      host,
      `for path in ${admitted.join(' ')}; do if mkdir -p $path 2>/dev/null; then echo $path; fi; done`,
    )
  ).split('\n')
  const image = await owner.on(host, "kubectl -n ledger get deploy/ledger -o 'jsonpath={..image}'")
  const pod = podOf(
    'writer',
    writable,
    { image, imagePullPolicy: 'Never' },
    'for path in /paths/*; do echo kept >$path/mark; done',
  ) as { spec: object }
  await create([{ ...pod, spec: { ...pod.spec, nodeName: await owner.on(host, 'uname -n') } }])
  await owner.on(
    host,
    `kubectl wait pod/writer --for 'jsonpath={.status.phase}=Succeeded' --timeout ${120 * timeFactor}s; kubectl delete pod/writer`,
  )
  return async () => {
    const lost = await owner.on(
      host,
      `for path in ${writable.join(' ')}; do grep -qs kept $path/mark || echo $path; done; rm -rf ${writable.join(' ')}`,
    )
    process.stdout.write(`A pod has written to ${writable.length} of ${paths.length} paths.\n`)
    assert.equal(lost, '')
  }
}
