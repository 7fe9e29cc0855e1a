import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Lab } from '../../../src/lab/lab.ts'
import { run } from '../../../src/lab/run.ts'
import type { Avahi } from '../../support/avahi.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { atGateway } from './registry.ts'

/** A web server on each node, which answers with that node's name. */
const manifest = `apiVersion: apps/v1
kind: DaemonSet
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: busybox:lab
          command: [sh, -c, 'echo "$NODE" >/www/index.html; exec httpd -fv -h /www']
          env: [{ name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }]
          volumeMounts: [{ name: www, mountPath: /www }]
      volumes: [{ name: www, emptyDir: {} }]
---
apiVersion: v1
kind: Service
metadata: { name: web, annotations: { traefik.ingress.kubernetes.io/service.nativelb: 'true' } }
spec: { type: LoadBalancer, selector: { app: web }, ports: [{ port: 8080, targetPort: 80 }] }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec:
  rules:
    - host: orders.local
      http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: web, port: { number: 8080 } } } }] }
`

/** For a lab's `moreConfig`: the site `shop.local` with those web servers. */
export function shopConfig(address?: string): string {
  const files = [{ path: '/var/lib/rancher/k3s/server/manifests/web.yaml', content: manifest }]
  return `  mdns_name: shop\n${address ? `  address: ${address}\n` : ''}write_files: ${JSON.stringify(files)}\n`
}

/** A computer on the LAN that knows only a URL, and resolves it with Avahi for each request. */
export class Till {
  readonly #lab: Lab
  readonly #avahi: Avahi
  readonly #url: URL

  constructor(lab: Lab, avahi: Avahi, url: string) {
    this.#lab = lab
    this.#avahi = avahi
    this.#url = new URL(url)
  }

  /** Empty if the request fails. */
  async get(): Promise<string> {
    const address = await this.#avahi.resolve(this.#url.hostname)
    if (address === '') return ''
    const flags = ['--noproxy', '*', '--connect-timeout', '0.9', '--max-time', `${3 * timeFactor}`]
    const { stdout } = await run([
      ...atGateway(this.#lab),
      'curl',
      '-fs',
      ...flags,
      '--connect-to',
      `::${address}:`,
      this.#url.href,
    ])
    return stdout.trim()
  }

  /** Returns the seconds until no request fails. The cables go first: a machine without power closes no connection. */
  async afterPowerCut(hosts: readonly string[]): Promise<number> {
    const lab = this.#lab
    await Promise.all(hosts.map((host) => lab.unplug(host)))
    const others = lab.hosts.map(({ name }) => name).filter((name) => !hosts.includes(name))
    const [seconds] = await Promise.all([this.servedBy(others), ...hosts.map((host) => lab.cutPower(host))])
    return seconds
  }

  /**
   * Waits for so many answers in a row that none of the Service's pods can be a dead one. They must come from exactly
   * these hosts. Returns the seconds until the first of them.
   */
  async servedBy(hosts: readonly string[], seconds = 60): Promise<number> {
    const startedAt = performance.now()
    let streak: { readonly host: string; readonly at: number }[] = []
    const seen = (): string => [...new Set(streak.slice(-25).map(({ host }) => host))].toSorted().join()
    while (streak.length < 25 || seen() !== hosts.join()) {
      assert(
        performance.now() - startedAt < 1_000 * seconds * timeFactor,
        `${this.#url} has answered ${streak.length} times in a row, from ${seen()}`,
      )
      const host = await this.get()
      streak = host === '' ? [] : [...streak, { host, at: performance.now() }]
      await sleep(150)
    }
    return (streak[0]!.at - startedAt) / 1_000
  }
}
