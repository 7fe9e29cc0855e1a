import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { orElse } from '../../src/core/model/or-else.ts'
import type { Lab } from '../../src/lab/lab.ts'

// What a new cluster is asked, in the same way whoever has set it up.

const lookIntervalMs = 250
const giveUpMs = 900_000

interface NodeList {
  readonly items: readonly { status?: { conditions?: readonly { type: string; status: string }[] } }[]
}

export async function untilNodesAreReady(lab: Lab): Promise<void> {
  await until('ready Nodes', async () => {
    const text = await askApi(lab, 'nodes')
    const nodes = orElse(() => [...(JSON.parse(text) as NodeList).items], [])
    const conditions = nodes.flatMap((node) => node.status?.conditions ?? [])
    return (
      conditions.filter(({ type, status }) => type === 'Ready' && status === 'True').length ===
      lab.hosts.length
    )
  })
}

/** Runs a pod from the busybox of k3s' image archive, which ends when it has resolved the API's name. */
export async function untilDnsAnswers(lab: Lab): Promise<void> {
  let image: string | undefined
  await until('a busybox image', async () => {
    image = /"([^"@]*busybox:[^"]+)"/.exec(await askApi(lab, 'nodes'))?.[1]
    return image !== undefined
  })
  const script = 'until timeout 1 nslookup kubernetes.default.svc.cluster.local; do sleep 0.2; done'
  const spec = {
    restartPolicy: 'OnFailure',
    containers: [{ name: 'dns', image, command: ['sh', '-c', script] }],
  }
  const pod = JSON.stringify({ metadata: { name: 'dns' }, spec })
  const post = ['--header', 'Content-Type: application/json', '--data', pod]
  await until('a pod', async () =>
    /"Pod"|AlreadyExists/.test(await askApi(lab, 'namespaces/default/pods', post)),
  )
  await until('DNS', async () => (await askApi(lab, 'namespaces/default/pods/dns')).includes('"Completed"'))
}

/** Asks the first host that is a server. */
async function askApi(lab: Lab, path: string, more: readonly string[] = []): Promise<string> {
  const tlsOf = (root: string): string => join(root, 'var/lib/rancher/k3s/server/tls')
  const host = lab.hosts.find(({ root }) => existsSync(join(tlsOf(root), 'client-admin.key')))
  if (host === undefined) return ''
  const tls = tlsOf(host.root)
  const { stdout } = await lab.exec(host.name, [
    ...['curl', '--silent', '--max-time', '10', '--cacert', `${tls}/server-ca.crt`, ...more],
    ...['--cert', `${tls}/client-admin.crt`, '--key', `${tls}/client-admin.key`],
    `https://127.0.0.1:6443/api/v1/${path}`,
  ])
  return stdout
}

async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  const end = performance.now() + giveUpMs
  while (!(await holds())) {
    if (performance.now() > end) throw new Error(`${what}: not after ${giveUpMs / 1_000} s`)
    await sleep(lookIntervalMs)
  }
}
