import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { nameServerFault, nameServersIn } from '../../core/addresses/name-servers.ts'
import type { UpstreamFinding } from '../../core/model/pod-ports.ts'
import type { K3sSpec } from '../../core/model/spec.ts'
import { exists, namesIn, readIfPossible, writeDurably } from '../../system/files.ts'
import { machineMarks } from '../../system/machine-marks.ts'
import type { KubeApi } from './kube-api.ts'
import { listAll } from './kube-objects.ts'

// If the machine has no name server when k3s starts, or a single one that pods cannot use, k3s gives pods Google's until
// it restarts. So it gets a file with the usable ones, which the kubelet reads again for each pod.

const ownPath = '/etc/rancher/k3s/muster-resolv.conf'
/** Exists while a CoreDNS on this node may use a server that the file has lost. */
const stalePath = `${ownPath}.changed`

/** The machine's own file, then those in which local caches list their servers. */
const sources = [
  '/etc/resolv.conf',
  '/run/systemd/resolve/resolv.conf',
  '/run/NetworkManager/no-stub-resolv.conf',
  '/run/dnsmasq/resolv.conf',
]

/** Besides flags, the files in these directories can name the kubelet's resolv.conf. */
const dropInDirectories = [
  '/var/lib/rancher/k3s/agent/etc/kubelet.conf.d',
  '/etc/systemd/system/k3s.service.d',
  '/etc/systemd/system/k3s-agent.service.d',
]

/** The kubelet passes on no more, and warns for every pod. */
const serversMax = 3

type Networks = Pick<K3sSpec, 'clusterDns' | 'clusterCidr'>
type Flags = (flag: string) => readonly string[]

/** The name servers to which CoreDNS on this node forwards. */
export class UpstreamDns {
  readonly #root: string
  readonly #readFlags: () => Promise<Flags>

  constructor(root: string, readFlags: () => Promise<Flags>) {
    this.#root = root
    this.#readFlags = readFlags
  }

  /** Writes the file before k3s starts, and returns the flags that name it; none if the user has named another. */
  async prepare(): Promise<readonly string[]> {
    const flags = await this.#readFlags()
    const path = join(this.#root, ownPath)
    const isLabHost = this.#root !== '' && sources.every((source) => this.#read(source) === undefined)
    if (isLabHost || (await this.#usersFile(flags)) !== undefined) {
      await rm(path, { force: true })
      return []
    }
    if (!(await exists(path)))
      await this.#write(flags, {
        clusterDns: flags('cluster-dns').join(),
        clusterCidr: flags('node-ip').join(),
      })
    return [`--resolv-conf=${path}`]
  }

  /** Makes the file follow the machine's name servers. Undefined: k3s was started without any file. */
  async update(networks: Networks): Promise<UpstreamFinding | undefined> {
    const flags = await this.#readFlags()
    if (this.#read(ownPath) !== undefined) return this.#write(flags, networks)
    const path = await this.#usersFile(flags)
    if (path === undefined) return undefined
    const all = nameServersIn(this.#read(path) ?? '')
    const loops = all.filter((server) => nameServerFault(server, networks) === 'loop')
    if (loops.length > 0) return { kind: 'loop', path, servers: loops }
    // The user may know better: a cache on the node can have a link-local address.
    return { kind: all.length > 0 ? 'usable' : 'unusable', path, servers: all }
  }

  /** A pod keeps the name servers with which it started. Evicts this node's CoreDNS if one of them is gone. */
  async renewCoreDns(api: Pick<KubeApi, 'askAsNode'>, node: string): Promise<void> {
    if (this.#read(stalePath) === undefined) return
    const base = '/api/v1/namespaces/kube-system/pods'
    const selectors = { fieldSelector: `spec.nodeName=${node}`, labelSelector: 'k8s-app=kube-dns' }
    const pods = await listAll((path) => api.askAsNode({ path }), base, selectors)
    if (pods === undefined) return
    for (const { name } of pods.map(({ metadata }) => metadata)) {
      const body = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } }
      const answer = await api.askAsNode({ path: `${base}/${name}/eviction`, method: 'POST', body })
      if (answer === undefined || answer.status >= 300) return
    }
    await rm(join(this.#root, stalePath), { force: true })
  }

  async #write(flags: Flags, networks: Networks): Promise<UpstreamFinding> {
    const usableIn = (text = ''): readonly string[] =>
      [...new Set(nameServersIn(text))]
        .filter((server) => nameServerFault(server, networks) === undefined)
        .slice(0, serversMax)
    const files = sources.map((path) => ({ path, text: this.#read(path) ?? '' }))
    const { path, text } = files.find((file) => usableIn(file.text).length > 0) ?? files[0]!
    const [usable, before = ''] = [usableIn(text), this.#read(ownPath)]
    // The last servers outlast a pulled cable. CoreDNS does not start without any, so the last resort is the node
    // itself, which refuses each query immediately.
    const servers =
      [usable, usableIn(before)].find((list) => list.length > 0) ?? flags('node-ip').join().split(',', 1)
    const settings = text.split('\n').filter((line) => /^(search|domain|options)\s/.test(line))
    const after = [...servers.map((server) => `nameserver ${server}`), ...settings, ''].join('\n')
    if (nameServersIn(before).some((server) => !servers.includes(server)))
      await writeDurably(join(this.#root, stalePath), '', 0o600)
    if (after !== before) await writeDurably(join(this.#root, ownPath), after, 0o644)
    if (usable.length > 0) return { kind: 'usable', path, servers: usable }
    const all = [...new Set(files.flatMap((file) => nameServersIn(file.text)))]
    // The gateway of a rehearsal leads nowhere.
    const hasGateway =
      this.#read(machineMarks.rehearsal) === undefined &&
      /^\S+\s+0{8}\s+(?!0{8})\w/m.test(this.#read('/proc/net/route') ?? '')
    return { kind: all.length > 0 || hasGateway ? 'unusable' : 'offline', path, servers: all }
  }

  async #usersFile(flags: Flags): Promise<string | undefined> {
    const named = [
      ...flags('resolv-conf'),
      ...flags('kubelet-arg').map((arg) => /^-*resolv-conf=(.*)/.exec(arg)?.[1]),
    ]
    for (const directory of dropInDirectories)
      for (const name of await namesIn(join(this.#root, directory)))
        if (name.endsWith('.conf') && name !== '00-k3s-defaults.conf')
          named.push(
            /^(?:resolvConf:\s*|Environment=.*K3S_RESOLV_CONF=)["']?([^\s"']+)/m.exec(
              this.#read(join(directory, name)) ?? '',
            )?.[1],
          )
    return named.findLast(Boolean)
  }

  #read(path: string): string | undefined {
    return readIfPossible(join(this.#root, path))
  }
}
