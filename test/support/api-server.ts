// A real Kubernetes API on loopback, without nodes. In place of their pods, workloads just report that they are ready.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { runProgram } from '../../src/adapters/exec.ts'
import { AdminApi, writeMs } from '../../src/adapters/k3s/apps/admin-api.ts'
import { KubeApi } from '../../src/adapters/k3s/kube-api.ts'
import type { KubeObject } from '../../src/adapters/k3s/kube-objects.ts'
import { layoutUnder } from '../../src/adapters/k3s/layout.ts'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { timeFactor } from './time-factor.ts'
import { provideHelm } from './tools.ts'

interface Reporting extends Pick<KubeObject, 'metadata'> {
  readonly spec: { readonly replicas?: number; readonly type?: string }
}

const ready = (...types: readonly string[]): object[] =>
  types.map((type) => ({ type, status: 'True', reason: 'NewReplicaSetAvailable' }))
const counts = (names: string, count: number): object =>
  Object.fromEntries(names.split(' ').map((name) => [name, count]))
const time = '2026-01-01T00:00:00Z'

/** What controllers and kubelets would report. An object with the annotation `fails` does not become ready. */
const statuses: Readonly<Record<string, (object: Reporting, fails: boolean) => object | false>> = {
  'apis/apps/v1/deployments': ({ spec }, fails) => ({
    ...counts('replicas updatedReplicas', spec.replicas!),
    ...counts('readyReplicas availableReplicas', fails ? 0 : spec.replicas!),
    conditions: ready('Available', 'Progressing'),
  }),
  'apis/apps/v1/statefulsets': ({ spec }) =>
    counts('replicas currentReplicas updatedReplicas readyReplicas', spec.replicas!),
  'apis/apps/v1/daemonsets': () =>
    counts(
      'desiredNumberScheduled currentNumberScheduled updatedNumberScheduled numberAvailable numberReady',
      1,
    ),
  'apis/batch/v1/jobs': (_, fails) => ({
    startTime: time,
    ...(fails
      ? { failed: 1, conditions: ready('FailureTarget', 'Failed') }
      : { succeeded: 1, completionTime: time, conditions: ready('SuccessCriteriaMet', 'Complete') }),
  }),
  'api/v1/pods': () => ({ phase: 'Succeeded' }),
  'api/v1/persistentvolumeclaims': (_, fails) => !fails && { phase: 'Bound' },
  'api/v1/services': ({ spec }) =>
    spec.type === 'LoadBalancer' && { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } },
}

export class ApiServer {
  readonly root: string = mkdtempSync(join(tmpdir(), 'muster-api-'))
  readonly kubeconfig: string = join(this.root, 'kubeconfig')
  /** k3s' port is fixed, so each run has a loopback address of its own. */
  readonly #address = `127.58.${(process.pid >> 7) % 256}.${1 + (process.pid % 128)}`
  readonly kube: KubeApi = new KubeApi(layoutUnder(this.root), this.#address)
  readonly api: AdminApi = new AdminApi(this.kube, writeMs)
  readonly #servers: ChildProcess[] = []
  #programs = { helm: '', kubectl: '' }
  #reporting: Promise<void> | undefined

  get programs(): Readonly<Record<'helm' | 'kubectl', string>> {
    return this.#programs
  }

  /** @param without admission plugins to switch off, besides those that need a controller */
  async start(without: readonly string[] = []): Promise<void> {
    const [address, { tls }, tools] = [
      this.#address,
      layoutUnder(this.root),
      await providePodTools(console.log),
    ]
    this.#programs = { helm: await provideHelm(), kubectl: join(tools, 'kubectl') }
    const [cert, key] = [join(tls, 'client-admin.crt'), join(tls, 'client-admin.key')]
    mkdirSync(tls, { recursive: true })
    execFileSync(
      'openssl',
      `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=system:masters/CN=admin -addext subjectAltName=IP:${address} -keyout ${key} -out ${cert}`.split(
        ' ',
      ),
      { stdio: 'ignore' },
    )
    copyFileSync(cert, join(tls, 'server-ca.crt'))
    const start = (path: string, flags: string): number =>
      this.#servers.push(spawn(path, flags.split(/\s+/), { stdio: 'ignore' }))
    const etcd = `http://${address}:2379`
    start(
      'etcd',
      `--data-dir=${this.root}/etcd --listen-client-urls=${etcd} --advertise-client-urls=${etcd} --listen-peer-urls=http://${address}:2380`,
    )
    const plugins = ['StorageObjectInUseProtection', 'ServiceAccount', ...without]
    start(
      join(tools, 'kube-apiserver'),
      `--etcd-servers=${etcd} --bind-address=${address} --advertise-address=${address} --endpoint-reconciler-type=none
      --tls-cert-file=${cert} --tls-private-key-file=${key} --client-ca-file=${cert} --service-account-issuer=test --enable-priority-and-fairness=false
      --allow-privileged --service-cluster-ip-range=127.43.0.0/16
      --service-account-key-file=${cert} --service-account-signing-key-file=${key} --disable-admission-plugins=${plugins.join()}`,
    )
    writeFileSync(
      this.kubeconfig,
      `current-context: a
contexts: [{ name: a, context: { cluster: a, user: a } }]
clusters: [{ name: a, cluster: { server: "https://${address}:6443", certificate-authority: ${cert} } }]
users: [{ name: a, user: { client-certificate: ${cert}, client-key: ${key} } }]`,
      { mode: 0o600 },
    )
    const giveUpAt = performance.now() + 120_000 * timeFactor
    for (const path of ['/readyz', '/api/v1/namespaces/kube-public'])
      while ((await this.kube.ask('server', { path }))?.status !== 200) {
        if (performance.now() > giveUpAt) throw new Error(`kube-apiserver does not answer ${path}`)
        await sleep(500)
      }
    this.#reporting = this.#report()
  }

  async stop(): Promise<void> {
    const servers = this.#servers.splice(0)
    await this.#reporting
    await Promise.all(servers.filter((each) => each.kill('SIGKILL')).map((each) => once(each, 'exit')))
    rmSync(this.root, { recursive: true })
  }

  /** Runs plain Helm or kubectl, and returns what it prints. Throws if it fails. */
  async run(program: 'helm' | 'kubectl', ...words: readonly string[]): Promise<string> {
    const homes = ['HELM_CACHE_HOME', 'HELM_CONFIG_HOME', 'HELM_DATA_HOME', 'KUBECACHEDIR']
    const home = mkdtempSync(join(this.root, 'home-'))
    const { exitCode, stdout, stderr } = await runProgram([this.#programs[program], ...words], {
      environment: { ...Object.fromEntries(homes.map((name) => [name, home])), KUBECONFIG: this.kubeconfig },
      timeoutMs: 600_000 * timeFactor,
      outputBytesMax: 2 ** 27,
    })
    if (exitCode !== 0)
      throw new Error(`${program} ${words[0]} failed: ${stderr.trim().split('\n').slice(-3).join(' ')}`)
    return stdout
  }

  async #report(): Promise<void> {
    const reported = new Set<string>()
    for (; this.#servers.length > 0; await sleep(250))
      for (const [list, statusOf] of Object.entries(statuses))
        for (const object of await this.api.list<Reporting>(`/${list}`).catch(() => [])) {
          const {
            name,
            namespace,
            uid,
            annotations = {},
            generation,
          } = object.metadata as KubeObject['metadata'] & { generation?: number }
          const status = !reported.has(`${uid} ${generation}`) && statusOf(object, 'fails' in annotations)
          if (!status) continue
          const path = `/${list.replace(/[^/]+$/, `namespaces/${namespace}/$&`)}/${name}/status`
          const body = {
            status: { ...status, ...(list.includes('apps') && { observedGeneration: generation }) },
          }
          if ((await this.kube.ask('server', { path, method: 'PATCH', body }))?.status === 200)
            reported.add(`${uid} ${generation}`)
        }
  }
}
