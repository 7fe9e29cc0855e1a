// Run on a server of the lab.
//   fill ROOT MEGABYTES   writes that much into etcd, about a quarter of it incompressible
//   probe ROOT FILE       reads and patches this server's Node in turn until FILE exists, and prints when each request
//                         began and how long it took
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const [task, root = '', argument = ''] = process.argv.slice(2)
const valueBytes = 250_000

function clientOf(
  port: number,
  ...files: readonly string[]
): (method: string, path: string, body?: object) => Promise<string> {
  const [ca, cert, key] = files.map((name) =>
    readFileSync(join(root, 'var/lib/rancher/k3s/server/tls', name)),
  )
  const agent = new Agent({ ca, cert, key, keepAlive: true })
  return (method, path, body) =>
    new Promise((resolve, reject) => {
      const headers = {
        'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
      }
      const call = request({ host: '127.0.0.1', port, method, path, agent, headers }, (response) => {
        let text = ''
        response.setEncoding('utf8').on('data', (part: string) => (text += part))
        response.on('end', () =>
          response.statusCode === 200 ? resolve(text) : reject(new Error(`${path}: ${text}`)),
        )
      })
      call.on('error', reject).end(body && JSON.stringify(body))
    })
}

if (task === 'fill') {
  const etcd = clientOf(2382, 'etcd/server-ca.crt', 'etcd/client.crt', 'etcd/client.key')
  for (let bytes = 0; bytes < Number(argument) * 1e6; bytes += valueBytes) {
    const value = Buffer.alloc(valueBytes, 'apiVersion: v1, kind: ConfigMap, ')
    for (let at = 0; at < valueBytes; at += 1_000) randomBytes(250).copy(value, at)
    const key = Buffer.from(`/bench/${bytes}`).toString('base64')
    await etcd('POST', '/v3/kv/put', { key, value: value.toString('base64') })
  }
} else {
  const api = clientOf(6443, 'server-ca.crt', 'client-admin.crt', 'client-admin.key')
  const { items } = JSON.parse(await api('GET', '/api/v1/nodes')) as {
    items: { metadata: { name: string } }[]
  }
  const path = `/api/v1/nodes/${items[0]?.metadata.name}`
  const samples: (readonly [at: number, ms: number])[] = []
  writeFileSync(`${argument}.running`, '')
  while (!existsSync(argument)) {
    const [at, start] = [Date.now(), performance.now()]
    await (samples.length % 2 === 0
      ? api('GET', path)
      : api('PATCH', path, { metadata: { labels: { bench: `${at}` } } }))
    samples.push([at, performance.now() - start])
    await sleep(10)
  }
  process.stdout.write(JSON.stringify(samples))
}
