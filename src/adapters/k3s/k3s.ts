import { join } from 'node:path'
import { agentTokenPath, fingerprintOf, tokenPath } from '../../core/k3s/files.ts'
import type {
  K3sFile,
  K3sFilesJudgement,
  K3sObservation,
  K3sRole,
  K3sSecrets,
  K3sStep,
  K3sStepResult,
} from '../../core/k3s/types.ts'
import { quoted } from '../../core/k3s/yaml.ts'
import type {
  Distribution,
  EtcdSnapshot,
  Preloading,
  RunProgram,
  ServiceManager,
  ServiceState,
  ServiceUnit,
} from '../../core/ports.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { exists, readIfThere, writeDurably } from '../../system/files.ts'
import { signal } from '../../system/processes.ts'
import { hashOfCa, makeAuthority } from './authority.ts'
import { cleanBackups } from './backups.ts'
import { CertificateWatch } from './certificate-watch.ts'
import { confirmRemoval } from './confirm-removal.ts'
import { readK3sFiles, readOwned, writeContainerdSync, writeKubeletShutdown, writeOwned } from './disk.ts'
import { describeDatabase } from './etcd-database.ts'
import { EtcdGateway } from './etcd-gateway.ts'
import { readMemberId } from './etcd-log.ts'
import { FirewallWatch } from './firewall-watch.ts'
import { ApiFirewall } from './firewall.ts'
import { askRuntime, isStopped, replyTo, touchDurably } from './hang-probes.ts'
import { HangWatch } from './hang-watch.ts'
import { KubeApi } from './kube-api.ts'
import { createKubeNodes } from './kube-nodes.ts'
import type { K3sLayout } from './layout.ts'
import { layoutUnder, units } from './layout.ts'
import { askLocal } from './local-https.ts'
import type { NodeJudgement } from './node-judgement.ts'
import { nodePasswordPath } from './node-password.ts'
import { NodeWatch } from './node-watch.ts'
import { removePodNetwork } from './pod-network.ts'
import { endPods, isAnythingLeft } from './pods.ts'
import type { Restorer, RestorerInit } from './restore.ts'
import { dropAgentBalancer, removeRoleData } from './role-data.ts'
import { moveServingSecret } from './serving-secret.ts'
import { pruneNodes } from './stale-nodes.ts'
import { StorageWatch } from './storage-watch.ts'
import type { Readiness } from './diagnosis.ts'
import { Diagnosis } from './diagnosis.ts'
import { removeTornFiles } from './torn-files.ts'
import { UnpackedVersions } from './unpacked.ts'
import { BinaryVersion } from './version.ts'
import { withoutProxy } from './proxy-environment.ts'

/** What the driver needs from outside. */
export interface K3sComponents {
  readonly services: ServiceManager
  readonly exec: RunProgram
  /** Wall clock: the dates in certificates and in the names of backups. */
  readonly wallClock: () => Date
  /** Where a restore finds backups, and keeps the data that it replaces. Omitted: such steps fail. */
  readonly backups?: RestorerInit['backups']
  /** Runs before each start of k3s, while it is stopped. */
  readonly beforeStart?: () => Promise<void>
  /** More flags for the command line, read once the files for a start are written. */
  readonly nodeFlags?: (role: K3sRole) => Promise<readonly string[]>
  /** Checks the config files of k3s for conflicts. Omitted: they are assumed to be fine. */
  readonly judgeFiles?: (files: readonly K3sFile[], hasData: boolean) => K3sFilesJudgement
}

/** How the driver is set up. */
export interface K3sInit {
  /** Path of the k3s binary. */
  readonly binary: string
  /** Prefix of all paths; empty on a machine. */
  readonly root: string
  /** The password with which this node registers (`nodePasswordOf`). */
  readonly nodePassword: string
  /** Networks that may reach the API and the kubelet, besides the cluster; undefined or omitted: unrestricted. */
  readonly apiFrom?: readonly string[] | undefined
  /** Networks that may be routed to pods, services and the overlay through this node; left out: none. */
  readonly routedFrom?: readonly string[] | undefined
  /** More environment for the unit: a lab names its host here. */
  readonly environment?: Readonly<Record<string, string>>
  /** Environment that the user set for k3s, by role. */
  readonly serverEnvironment?: Readonly<Record<string, string>>
  readonly agentEnvironment?: Readonly<Record<string, string>>
  /** Address of the local endpoints. Only needed if several nodes share one network stack. */
  readonly loopback?: string
  /** Whether the kubelet may delay a shutdown of this machine: it asks systemd-logind, which a lab's hosts share. */
  readonly delaysShutdown?: boolean
}

/**
 * k3s takes these variables for flags that muster leaves out on purpose. They may come from the service manager or from
 * what an earlier k3s left for its unit; an empty value overrides them.
 */
const misleading: readonly string[] = [
  'K3S_URL',
  'K3S_CLUSTER_INIT',
  'K3S_CLUSTER_RESET',
  'K3S_DATASTORE_ENDPOINT',
  'K3S_SUPERVISOR_PORT',
  'K3S_APISERVER_PORT',
  'K3S_LB_SERVER_PORT',
]
const kubeletHealthPort = 10_248
const containerdSocket = '/run/k3s/containerd/containerd.sock'

/** Runs k3s: the driver behind the port `Distribution`. */
export function createK3s(components: K3sComponents, init: K3sInit): Distribution {
  return new K3sDriver(components, init)
}

class K3sDriver implements Distribution {
  readonly #components: K3sComponents
  readonly #init: K3sInit
  readonly #layout: K3sLayout
  readonly #loopback: string
  readonly #etcd: EtcdGateway
  readonly #api: KubeApi
  readonly #node: NodeWatch
  readonly #firewall: ApiFirewall
  readonly #certificates = new CertificateWatch()
  readonly #storage: StorageWatch
  readonly #diagnosis: Diagnosis
  readonly #hangs: HangWatch
  readonly #unpacked: UnpackedVersions
  readonly #version: BinaryVersion
  /** Whether what a crash left on the disk has been repaired. */
  #hasCleaned = false

  constructor(components: K3sComponents, init: K3sInit) {
    this.#components = components
    this.#init = init
    this.#layout = layoutUnder(init.root)
    this.#loopback = init.loopback ?? '127.0.0.1'
    this.#firewall = new ApiFirewall({
      exec: components.exec,
      watch: new FirewallWatch(components.services, init.root),
      from: init.apiFrom,
      routedFrom: init.routedFrom,
    })
    this.#etcd = new EtcdGateway(this.#layout, this.#loopback)
    this.#storage = new StorageWatch(this.#layout.data, () => this.#etcd.alarms())
    this.#api = new KubeApi(this.#layout, this.#loopback)
    this.#node = new NodeWatch(this.#layout, this.#api)
    this.#unpacked = new UnpackedVersions(this.#layout.data, components.exec)
    this.#version = new BinaryVersion(init.binary, components.exec)
    this.#diagnosis = new Diagnosis(this.#layout, components.services)
    this.#hangs = new HangWatch(
      {
        k3s: () => replyTo(askLocal({ url: `${this.#api.supervisor}/ping` })),
        etcd: () => replyTo(this.#etcd.ping()),
        api: () => replyTo(this.#api.ask('server', { path: '/livez/ping' })),
        kubelet: () => replyTo(askLocal({ url: `http://${this.#loopback}:${kubeletHealthPort}/healthz` })),
        containerd: () => askRuntime(join(init.root, containerdSocket)),
        write: () => touchDurably(this.#layout.data, components.wallClock()),
        isStopped,
      },
      init.root,
    )
  }

  async run(step: K3sStep): Promise<K3sStepResult> {
    try {
      return await this.#runStep(step)
    } catch (error) {
      const hint = error instanceof MusterError ? ` ${error.hint}` : ''
      const detail = `${messageOf(error)}${hint}`
      return { kind: 'failed', step: step.kind, detail }
    }
  }

  async #runStep(step: K3sStep): Promise<K3sStepResult> {
    const { services } = this.#components
    const done: K3sStepResult = { kind: 'done', step: step.kind }
    const unless = (detail: string | undefined): K3sStepResult =>
      detail === undefined ? done : { kind: 'failed', step: step.kind, detail }
    switch (step.kind) {
      case 'make-authority': {
        const secrets = await makeAuthority(this.#layout, step.grant, this.#components.wallClock())
        return { kind: 'authority', grant: step.grant, secrets }
      }
      case 'restore':
        return { kind: 'authority', grant: step.grant, secrets: await (await this.#restorer()).restore(step) }
      case 'prune-nodes': {
        const nodes = createKubeNodes(this.#init.root, this.#loopback)
        const layout = this.#layout
        const isDone =
          (await moveServingSecret(
            layout,
            this.#loopback,
            layout.tls,
            this.#components.wallClock().getTime(),
          )) && (await pruneNodes(step, { layout, api: this.#api, nodes }))
        return unless(isDone ? undefined : 'the API is not responding yet')
      }
      case 'configure':
        await this.#firewall.set(step)
        await writeOwned(this.#init.root, step.files)
        return done
      case 'start': {
        // The firewall first: k3s binds its API to every address, and only the initial servers may reach it (S14).
        await this.#firewall.set(step)
        await this.#writeNodePassword()
        const changed = await writeOwned(this.#init.root, step.files)
        const unit = this.#unit(step.role, step.direct, await this.#components.nodeFlags?.(step.role))
        const other = step.role === 'agent' ? units.server : units.agent
        await services.stop(other)
        if (changed || step.restart) {
          await this.#etcd.handOver()
          await services.stop(unit.name)
        }
        if (step.role !== 'agent') await dropAgentBalancer(this.#layout)
        if (!isAlive(await services.state(unit.name))) await this.#components.beforeStart?.()
        if (!(await this.#isAnythingAlive())) await this.#unpacked.tidy()
        if (this.#init.delaysShutdown === true) await writeKubeletShutdown(this.#layout)
        await writeContainerdSync(this.#layout)
        await services.start(unit)
        this.#certificates.started(this.#components.wallClock(), performance.now())
        return done
      }
      case 'stop':
        await this.#stop()
        return done
      case 'kill':
        await this.#kill()
        return done
      case 'clear':
        await this.#leaveCluster()
        if (step.sealAs !== undefined) await (await this.#restorer()).putAside(step.sealAs)
        await removeRoleData(this.#layout, step.byPlan, this.#components.wallClock())
        return done
      case 'promote':
        return unless(await this.#etcd.promote(step.servers))
      case 'remove-member':
        return unless(await this.#etcd.remove(step.memberId))
      case 'confirm-removal':
        return unless(await confirmRemoval(this.#layout, step.memberId, step.servers))
    }
  }

  async preload(): Promise<Preloading | undefined> {
    const version = (await this.version()) ?? ''
    // Under SELinux, files get their labels from the program that writes them.
    const isLabelled = await exists(join(this.#init.root, '/sys/fs/selinux/enforce'))
    const hasRun = await exists(join(this.#layout.agent, 'containerd/containerd.log'))
    if (!version.includes('+k3s') || isLabelled || hasRun) return undefined
    const { Preload } = await import('./preload.ts')
    const { binary } = this.#init
    const tidy = (): Promise<void> => this.#unpacked.tidy()
    return new Preload({ binary, version, layout: this.#layout, exec: this.#components.exec, tidy })
  }

  /** Loaded on demand: most agents never restore anything. */
  async #restorer(): Promise<Restorer> {
    const { Restorer } = await import('./restore.ts')
    const { services, exec, wallClock, backups = noBackups } = this.#components
    return new Restorer({
      ...{ services, exec, wallClock, backups, own: this.#layout, binary: this.#init.binary },
      environment: this.#unit('server', []).environment,
      stopK3s: () => this.#leaveCluster(),
      closeFirewall: (address) => this.#firewall.set({ allow: [address], barred: [] }),
    })
  }

  async rehearse(snapshotPath: string, secrets: K3sSecrets): Promise<void> {
    await (await this.#restorer()).rehearse(snapshotPath, secrets)
  }

  #unit(role: K3sRole, direct: readonly string[], more: readonly string[] = []): ServiceUnit {
    const { binary, root, environment, serverEnvironment, agentEnvironment } = this.#init
    const own = role === 'agent' ? agentEnvironment : serverEnvironment
    const layout = this.#layout
    const flags = ['--data-dir', layout.data, '--token-file', join(root, tokenPath), ...more]
    const server = ['--agent-token-file', join(root, agentTokenPath), '--write-kubeconfig', layout.kubeconfig]
    return {
      name: role === 'agent' ? units.agent : units.server,
      description: role === 'agent' ? 'Lightweight Kubernetes (worker)' : 'Lightweight Kubernetes (server)',
      command: role === 'agent' ? [binary, 'agent', ...flags] : [binary, 'server', ...flags, ...server],
      environment: withoutProxy(
        {
          ...Object.fromEntries(misleading.map((name) => [name, ''])),
          ...own,
          ...environment,
          K3S_CONFIG_FILE: root === '' ? '' : layout.config,
        },
        direct,
      ),
      // k3s looks for name servers once. muster's own file follows them later, but one of the user may not.
      waitsForNetwork: !more.some((flag) => flag.startsWith('--resolv-conf=')),
      // With a tombstone, k3s would set its data aside and rejoin by itself. Only the newest plan may decide that.
      unlessExists: layout.tombstone,
    }
  }

  async #isAnythingAlive(): Promise<boolean> {
    const { state } = await this.#unitState()
    return isAlive(state) || (await isAnythingLeft(this.#init.root, Object.values(units)))
  }

  async #writeNodePassword(): Promise<void> {
    const path = join(this.#init.root, nodePasswordPath)
    const { nodePassword } = this.#init
    if ((await readIfThere(path)) !== nodePassword) await writeDurably(path, nodePassword, 0o600)
  }

  /** Stops k3s permanently, with all its pods. A plain restart is part of `start`. */
  async #stop(): Promise<void> {
    await this.#etcd.handOver()
    await this.#components.services.stop(units.server)
    await this.#components.services.stop(units.agent)
    await endPods(this.#init.root, Object.values(units))
    // Last, once nothing of ours is listening. Left in place, the rules would silently block another k3s.
    await this.#firewall.set(undefined)
  }

  /** The process group includes containerd, but not the shims of pods. The service manager starts k3s again. */
  async #kill(): Promise<void> {
    await this.#etcd.handOver()
    const { pid } = (await this.#unitState()).state
    if (pid !== undefined && !signal(-pid, 'SIGKILL')) signal(pid, 'SIGKILL')
  }

  async #leaveCluster(): Promise<void> {
    await this.#stop()
    await removePodNetwork(this.#init.root, this.#components.exec)
  }

  async observe(): Promise<K3sObservation> {
    const layout = this.#layout
    // Retried at the next poll if a disk hangs; nothing depends on it.
    if (!this.#hasCleaned)
      this.#hasCleaned = await removeTornFiles(layout)
        .then(() => cleanBackups(layout.server))
        .catch(() => false)
    const version = await this.version()
    const { state, agent } = await this.#unitState()
    const alive = isAlive(state)
    const ca =
      (await readIfThere(join(layout.tls, 'server-ca.crt'))) ??
      (await readIfThere(join(layout.agent, 'server-ca.crt')))
    // k3s looks for the same path. Without a log it starts anew, and after a power loss only `member` may exist.
    const hasEtcdData = await exists(join(layout.etcd, 'member/wal'))
    const { conflicts, runsKubelet } = await this.#judgeFiles(hasEtcdData)
    const [apiAnswers, readiness, members, kubeletRuns] = alive
      ? await Promise.all([
          this.#ping(agent ? await this.#api.addressFor('agent') : this.#api.supervisor),
          agent ? this.#workerReady(state) : this.#serverReady(state, runsKubelet),
          agent ? undefined : this.#etcd.members(),
          agent && this.#kubeletAnswers(state),
        ])
      : [false, { ready: false, blocker: '' }, undefined, false]
    const { ready } = readiness
    const isLearner = alive && !agent && members === undefined && (await this.#etcd.learner()) !== undefined
    const server = agent ? undefined : { k3s: apiAnswers, etcd: members !== undefined, api: ready }
    const hung = await this.#hangs.observe({ pid: state.pid, ready, server }, performance.now())
    if (ready || kubeletRuns) this.#unpacked.keep()
    // An unreadable part of the log is not an error: etcd may not need it.
    const etcdMember = hasEtcdData ? await readMemberId(layout.etcd).catch(() => undefined) : undefined
    const database = hasEtcdData && members === undefined ? await describeDatabase(layout.etcd) : undefined
    return {
      installed: version !== undefined,
      version: version ?? '',
      unit: state.state,
      runsAgent: agent,
      ...(await this.#diagnosis.observe(state, readiness, performance.now())),
      ...(Object.keys(conflicts).length === 0 ? {} : { conflicts }),
      apiAnswers,
      ready,
      kubeletRuns,
      ...(hung === undefined ? {} : { hung }),
      certificatesEnd: await this.#certificates.end(
        agent ? join(layout.agent, 'client-kubelet.crt') : join(layout.tls, 'client-admin.crt'),
        this.#components.wallClock(),
        performance.now(),
      ),
      hasEtcdData,
      ...(etcdMember === undefined ? {} : { etcdMember }),
      ...(isLearner && { isLearner }),
      ...(database === undefined ? {} : { database }),
      ...(hasEtcdData && (await exists(layout.staleNodes)) ? { hasStaleNodes: true } : {}),
      tombstone: await exists(layout.tombstone),
      caHash: ca ? hashOfCa(ca) : '',
      configured: fingerprintOf(await readOwned(this.#init.root)),
      access: await this.#firewall.read(),
      members,
      ...(await this.#storage.observe(alive && !agent, performance.now())),
    }
  }

  async #judgeFiles(hasData: boolean): Promise<K3sFilesJudgement> {
    const { judgeFiles } = this.#components
    if (judgeFiles === undefined) return { conflicts: {}, runsKubelet: true }
    return judgeFiles(await readK3sFiles(this.#init.root, this.#layout.config), hasData)
  }

  /** The unit that exists. If both do, the one that runs. */
  async #unitState(): Promise<{ readonly state: ServiceState; readonly agent: boolean }> {
    const server = await this.#components.services.state(units.server)
    const agent = await this.#components.services.state(units.agent)
    const rank = ({ state }: ServiceState): number =>
      ['absent', 'stopped', 'failed', 'starting', 'running'].indexOf(state)
    return rank(agent) > rank(server) ? { state: agent, agent: true } : { state: server, agent: false }
  }

  async #ping(address: string): Promise<boolean> {
    const answer = await askLocal({ url: `${address}/ping`, isPoll: address === this.#api.supervisor })
    return answer?.status === 200 && answer.body.trim() === 'pong'
  }

  /**
   * A server is ready if its API is, and its kubelet reports there. It may have no network for pods yet. The API server
   * refuses anonymous clients, so this uses the administrator's certificate. A witness has no API and no pods: it is
   * ready if its etcd member serves.
   */
  async #serverReady(state: ServiceState, runsKubelet: boolean): Promise<Readiness> {
    if (await this.#api.isEtcdOnly())
      return { ready: (await this.#etcd.members()) !== undefined, blocker: '' }
    const answer = await this.#api.ask('server', { path: '/readyz' })
    if (answer?.status !== 200 || !runsKubelet) return { ready: answer?.status === 200, blocker: '' }
    const { isReporting, blocker } = await this.#observeNode('server', state)
    return { ready: isReporting, blocker: isReporting ? '' : blocker }
  }

  async #workerReady(state: ServiceState): Promise<Readiness> {
    const { isReady, blocker } = await this.#observeNode('agent', state)
    return { ready: isReady, blocker }
  }

  #observeNode(as: 'server' | 'agent', { pid }: ServiceState): Promise<NodeJudgement> {
    return this.#node.observe(as, pid, this.#components.wallClock(), performance.now())
  }

  /** An agent's unit is `running` once its node is configured. From then on its kubelet answers. */
  async #kubeletAnswers(state: ServiceState): Promise<boolean> {
    if (state.state !== 'running') return false
    const answer = await askLocal({ url: `http://${this.#loopback}:${kubeletHealthPort}/healthz` })
    return answer?.status === 200
  }

  handOver(to?: readonly string[]): Promise<void> {
    return this.#etcd.handOver(to)
  }

  snapshot(signal: AbortSignal): Promise<EtcdSnapshot | undefined> {
    return this.#etcd.snapshot(signal)
  }

  async kubeconfig(serverUrl: string): Promise<string | undefined> {
    const content = await readIfThere(this.#layout.kubeconfig)
    const text = /^[\w.:/[\]-]+$/.test(serverUrl) ? serverUrl : quoted(serverUrl)
    return content?.replaceAll(/^(\s*server:\s*)\S+$/gm, (_, label: string) => `${label}${text}`)
  }

  version(): Promise<string | undefined> {
    return this.#version.read()
  }
}

function noBackups(): never {
  throw new MusterError('ERR_RESTORE', { detail: 'this node has no backup store' })
}

function isAlive({ state }: ServiceState): boolean {
  return state === 'starting' || state === 'running'
}
