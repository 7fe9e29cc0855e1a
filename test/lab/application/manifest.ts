import { readFileSync } from 'node:fs'
import { parseDocument, stringify } from 'yaml'

/** A site's cloud-config whose `write_files` deliver the shop, with a claim for each of these volumes. */
export function withShop(cloudConfig: string, volumes: readonly string[] = ['orders']): string {
  const stateless = readFileSync(new URL('shop.yaml', import.meta.url), 'utf8')
  const stateful = [...volumes.map(claim), ledger(volumes)].map((object) => stringify(object))
  const document = parseDocument(cloudConfig)
  document.set('write_files', [
    {
      path: '/var/lib/rancher/k3s/server/manifests/shop.yaml',
      content: [stateless, ...stateful].join('---\n'),
    },
  ])
  return document.toString({ lineWidth: 0 })
}

/** Not a template of the StatefulSet: k3s deletes this claim when it applies a manifest that lacks it. */
function claim(name: string): object {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name, namespace: 'default' },
    spec: {
      storageClassName: 'local-path',
      accessModes: ['ReadWriteOnce'],
      resources: { requests: { storage: '16Mi' } },
    },
  }
}

function ledger(volumes: readonly string[]): object {
  const container = {
    name: 'ledger',
    image: 'busybox:lab',
    command: ['httpd', '-f', '-h', '/www'],
    volumeMounts: [
      { name: 'scripts', mountPath: '/www/cgi-bin' },
      ...volumes.map((name) => ({ name, mountPath: `/volumes/${name}` })),
    ],
  }
  const spec = {
    terminationGracePeriodSeconds: 1,
    containers: [container],
    volumes: [
      { name: 'scripts', configMap: { name: 'shop', defaultMode: 0o755 } },
      ...volumes.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
    ],
  }
  return {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'ledger', namespace: 'default' },
    spec: {
      serviceName: 'ledger',
      selector: { matchLabels: { app: 'ledger' } },
      template: { metadata: { labels: { app: 'ledger' } }, spec },
    },
  }
}
