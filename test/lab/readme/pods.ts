// Proves that the README leads to a running pod, and that with `--pods` the double does what k3s adds to Kubernetes.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { address4Of } from '../../../src/lab/addresses.ts'
import { clearLab } from '../../../src/lab/down.ts'
import { switchOf } from '../../../src/lab/hosts.ts'
import { createLab, type Lab } from '../../../src/lab/lab.ts'
import { runInside } from '../../../src/lab/namespaces.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { commandLineOf, descendantsOf } from '../../../src/lab/processes.ts'
import { mustRun } from '../../../src/lab/run.ts'
import { hostOf, labHome } from '../../../src/lab/state.ts'
import { signal } from '../../../src/system/processes.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { bundle, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { hostsOf, isReady } from '../support/kubernetes.ts'

const data = '/var/lib/rancher/k3s'

export async function checkPodOfReadme(): Promise<void> {
  const name = 'readme-pods'
  const readme = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8')
  const block = readme.split('```\n').find((text) => text.startsWith('npm run lab -- --pods')) ?? ''
  const script = block
    .replace('npm run lab --', `$& --name ${name} --timeout ${180 * timeFactor}`)
    .replaceAll(/-- lab \w+/g, `$& --name ${name}`)
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  try {
    expect(await mustRun(['sh', '-ec', script], { timeoutMs: 600_000 * timeFactor })).toMatch(
      /^hello-\S+ +1\/1 +Running/m,
    )
  } finally {
    await clearLab(name)
    dismiss()
  }
}

const service = `apiVersion: v1
kind: Service
metadata: { name: shop }
spec: { type: LoadBalancer, selector: { app: web }, ports: [{ port: 8080, targetPort: 80 }] }
`

/** A pod on the worker that notes each of its starts in a volume, and serves that. */
const manifest = `${service}---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: web }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 1
      nodeSelector: { runs: web }
      containers:
        - name: web
          image: busybox:lab
          command: [sh, -c, 'echo started >>/www/index.html; exec httpd -f -h /www']
          volumeMounts: [{ name: www, mountPath: /www }]
      volumes: [{ name: www, persistentVolumeClaim: { claimName: web } }]
`

const files = {
  [`${data}/server/manifests/web.yaml`]: manifest,
  [`${data}/server/manifests/extra.yaml`]:
    '---\n{ apiVersion: v1, kind: ConfigMap, metadata: { name: extra } }',
  [`${data}/agent/pod-manifests/idle.yaml`]:
    '---\n{ apiVersion: v1, kind: Pod, metadata: { name: idle }, spec: { containers: [{ name: idle, image: "pause:lab" }] } }',
  '/etc/rancher/k3s/config.yaml.d/60-site.yaml': 'kubelet-arg+: [max-pods=42]',
}

export function doubleWithPods(): void {
  const name = 'pods'
  let lab: Lab
  let dismiss: () => void
  let [server, worker] = ['', '']

  const pathOn = (host: string, path: string): string => join(hostOf(lab.state, host).root, path)
  const soon = <T>(observe: () => T): ReturnType<typeof expect.poll<T>> =>
    expect.poll(observe, { timeout: 120_000 * timeFactor, interval: 1_000 })
  const kubectl = async (words: string): Promise<string> => {
    const { code, stdout, stderr } = await lab.exec(worker, ['kubectl', ...words.split(' ')])
    if (code !== 0) throw new Error(stderr)
    return stdout
  }
  /** What a computer on the LAN gets from the load balancer of a host. */
  const pageAt = (host: string): Promise<string> =>
    runInside(switchOf(lab.state), [
      'timeout',
      '5',
      'busybox',
      'wget',
      '-qO-',
      `http://${address4Of(hostOf(lab.state, host).index)}:8080`,
    ])
  const restartK3s = (host: string, flags: string): void => {
    writeFileSync(pathOn(host, '/etc/rancher/k3s/config.yaml.d/70-test.yaml'), flags)
    const k3s = descendantsOf(hostOf(lab.state, host).init.pid).find((pid) =>
      commandLineOf(pid).includes(data),
    )
    signal(k3s!, 'SIGKILL')
  }

  beforeAll(async () => {
    dismiss = reapAfterThisProcess(labHome.directoryOf(name))
    const moreConfig = `write_files: ${JSON.stringify(Object.entries(files).map(([path, content]) => ({ path, content })))}\n`
    lab = await createLab({
      name,
      nodes: 2,
      controlPlane: 1,
      pods: true,
      program: [process.execPath, bundle],
      moreConfig,
    })
    const said = await until(
      lab,
      'both are ready',
      180,
      (all) => [...all.values()].filter(isReady).length === 2,
    )
    server = hostsOf(said, 'control-plane')[0]!
    worker = hostsOf(said, 'worker')[0]!
  })

  afterAll(async () => {
    await clearLab(name)
    dismiss()
  })

  it('opens the port of a load balancer on every node, and prefers external addresses', async () => {
    await soon(() => kubectl(`label node ${worker} runs=web`)).toContain('labeled')
    await soon(() => Promise.all([server, worker].map(pageAt))).toEqual(['started\n', 'started\n'])
    await soon(() => kubectl('get service shop')).toContain(` ${address4Of(1)},${address4Of(2)} `)
  })

  it('resolves the name of a Service in a pod', async () => {
    await soon(() => kubectl('exec deployment/web -- wget -qO- http://shop:8080')).toBe('started\n')
  })

  it('runs static pods from imported images, and passes arguments on', async () => {
    await soon(() => kubectl('get pod idle-h1 idle-h2 -o jsonpath={..phase}')).toBe('Running Running')
    expect(await kubectl('get nodes -o jsonpath={..capacity.pods}')).toBe('42 42')
  })

  it('links the usual kubeconfig to its own', async () => {
    const { stdout } = await lab.exec(server, ['readlink', '/etc/rancher/k3s/k3s.yaml'])
    expect(stdout.trim()).toBe(pathOn(server, '/etc/rancher/k3s/k3s.yaml'))
  })

  it('keeps pods through a restart of k3s', async () => {
    restartK3s(worker, 'kubelet-arg+: [max-pods=43]')
    await soon(() => kubectl(`get node ${worker} -o jsonpath={..capacity.pods}`)).toBe('43')
    await soon(() => kubectl('exec deployment/web -- cat /www/index.html')).toBe('started\n')
  })

  it('keeps a volume on its node, also through a power cut', async () => {
    await lab.cutPower(worker)
    // containerd does not sync its id.
    const introspection = pathOn(worker, `${data}/agent/containerd/io.containerd.grpc.v1.introspection`)
    mkdirSync(introspection, { recursive: true })
    writeFileSync(join(introspection, 'uuid'), '')
    await lab.start(worker)
    await soon(() => pageAt(server)).toBe('started\nstarted\n')
    expect(readdirSync(pathOn(worker, `${data}/storage`))).toEqual([expect.stringMatching(/_default_web$/)])
    expect(existsSync(pathOn(server, `${data}/storage`))).toBe(false)
  })

  it('deletes what a manifest no longer has, with its volume', async () => {
    writeFileSync(pathOn(server, `${data}/server/manifests/web.yaml`), service)
    await soon(() => kubectl('get deployments,pvc,pv -o name')).toBe('')
    expect(readdirSync(pathOn(worker, `${data}/storage`))).toEqual([])
  })

  it('rewrites its own manifests at a start, and deletes disabled ones', async () => {
    const manifests = pathOn(server, `${data}/server/manifests`)
    for (const file of ['coredns.yaml', 'web.yaml']) rmSync(join(manifests, file))
    await kubectl('delete service kube-dns -n kube-system')
    expect(await kubectl('get configmaps')).toContain('extra')
    restartK3s(server, 'disable+: [extra]')
    await soon(() => readdirSync(manifests)).not.toContain('extra.yaml')
    await soon(() => kubectl('get configmaps')).not.toContain('extra')
    expect(await kubectl('get services -A')).toMatch(/shop[^]*kube-dns/)
  })

  it('restores the objects of a backup', async () => {
    const muster = (...words: readonly string[]): Promise<object> =>
      lab.exec(server, ['muster', ...words], '', { timeoutMs: 180_000 * timeFactor })
    const backup = join(lab.state.directory, 'site.age')
    await soon(() => muster('backup', backup, '--force')).toMatchObject({ code: 0 })
    await kubectl('delete service shop')
    expect(
      await muster('restore', backup, '--yes', '--operator-key', operatorKeyOf(lab.state)),
    ).toMatchObject({
      code: 0,
    })
    await soon(() => kubectl('get services')).toContain('shop')
  })
}
