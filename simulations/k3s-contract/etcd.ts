import type { ChildProcess } from 'node:child_process'
import { spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { Agent } from 'node:https'
import { dirname, join } from 'node:path'
import type { Answer } from './http.ts'
import { ask } from './http.ts'
import { Fatal, log, pollInterval, read, scaled, write } from './process.ts'

/** One member as the JSON gateway lists it. */
export interface Member {
  readonly ID: string
  readonly name?: string
  readonly peerURLs: readonly string[]
  readonly clientURLs?: readonly string[]
  readonly isLearner?: boolean
}

export interface EtcdInit {
  /** `server/db/etcd` */
  readonly directory: string
  readonly tls: string
  readonly nodeName: string
  readonly nodeIp: string
  readonly loopback: string
  /** `etcd-arg` of the configuration. */
  readonly args: readonly string[]
}

/** How many backups of removed members k3s keeps beside a new one. */
const backupsMax = 5

/** What etcd logs when its member was removed. The last is its panic if it is asked for its status before it has ended. */
const removalMark =
  /permanently removed|has been removed from the cluster|member removed|failed to find local ID/

/** How etcd starts: as it was or as the first member, as one that joins, or with all other members removed. */
export interface Start {
  /** The members of the cluster that this one joins, as `--initial-cluster` wants them. */
  readonly joins?: string
  readonly reset?: boolean
}

/** Runs a real etcd as k3s does (k3s pkg/etcd/etcd.go): names, ports, mTLS, and the tombstone of a removed member. */
export class Etcd {
  readonly #init: EtcdInit
  #child: ChildProcess | undefined
  #stopping = false
  /** Whether this member came back with its data and was not heard by the others yet. */
  #returns = false
  /** One connection for many questions. */
  readonly #agent = new Agent({ keepAlive: true })

  constructor(init: EtcdInit) {
    this.#init = init
  }

  get hasData(): boolean {
    return existsSync(join(this.#init.directory, 'member/wal'))
  }

  get #tombstone(): string {
    return join(this.#init.directory, 'tombstone')
  }

  get peerUrl(): string {
    return `https://${this.#init.nodeIp}:2380`
  }

  /** `<node>-<8 hex>`, kept for as long as the data are. */
  get name(): string {
    return read(join(this.#init.directory, 'name')) ?? this.rename()
  }

  /** Gives this member a new name. */
  rename(): string {
    const name = `${this.#init.nodeName}-${randomBytes(4).toString('hex')}`
    write(join(this.#init.directory, 'name'), name)
    return name
  }

  /** Replaces the data with a snapshot, of which this is the only member. */
  restore(snapshot: string): void {
    const { directory } = this.#init
    if (!existsSync(snapshot)) throw new Fatal(`etcd: snapshot path does not exist: ${snapshot}`)
    const { name, peerUrl } = this
    renameSync(directory, `${directory}-old-${Math.floor(Date.now() / 1_000)}`)
    const member = [
      `--name=${name}`,
      `--initial-cluster=${name}=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ]
    const argv = ['snapshot', 'restore', snapshot, `--data-dir=${directory}`, ...member]
    const { status, stderr, error } = spawnSync('etcdctl', argv, { encoding: 'utf8' })
    if (status !== 0) throw new Fatal(error?.message ?? stderr.trim().split('\n').at(-1) ?? '')
    write(join(directory, 'name'), name)
  }

  /** A removed member moves its data away and joins again if it has a server to join. Otherwise it refuses to start. */
  handleTombstone(server: string): void {
    if (!existsSync(this.#tombstone)) return
    if (server === '') {
      throw new Fatal(
        'tombstone file has been detected but --server is empty: backup and delete ${datadir}/server/db to create a new cluster, or set --server to rejoin the cluster',
      )
    }
    log('info', 'tombstone file has been detected, removing ${datadir}/server/db to rejoin the cluster')
    const { directory } = this.#init
    const backups = readdirSync(dirname(directory)).filter((name) => name.startsWith('etcd-backup-'))
    for (const old of backups.toSorted().slice(0, -backupsMax)) {
      rmSync(join(dirname(directory), old), { recursive: true })
    }
    renameSync(directory, `${directory}-backup-${Math.floor(Date.now() / 1_000)}`)
  }

  /** Starts etcd. `onEnd` hears when it ends by itself, unless the others removed this member. */
  start({ joins = '', reset = false }: Start, onEnd: (error: Fatal) => void): void {
    const { directory, tls, nodeIp, loopback, args } = this.#init
    this.#returns = this.hasData
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    // Nobody may connect before the reset is done.
    const addresses = reset ? [loopback] : [...new Set([nodeIp, loopback])]
    const at = (port: number, hosts: readonly string[]): readonly string[] =>
      hosts.map((host) => `https://${host}:${port}`)
    const certificates = join(tls, 'etcd')
    const flags: Record<string, string> = {
      name: this.name,
      'data-dir': directory,
      'listen-client-urls': [...at(2379, addresses), ...at(2382, [loopback])].join(),
      'advertise-client-urls': `https://${reset ? loopback : nodeIp}:2379`,
      'listen-peer-urls': at(2380, addresses).join(),
      'initial-advertise-peer-urls': this.peerUrl,
      'listen-metrics-urls': `http://${loopback}:2381`,
      'initial-cluster': joins === '' ? `${this.name}=${this.peerUrl}` : joins,
      'initial-cluster-state': joins === '' ? 'new' : 'existing',
      'force-new-cluster': String(reset),
      'heartbeat-interval': String(pollInterval(500)),
      'election-timeout': String(scaled(5_000, 500)),
      'client-cert-auth': 'true',
      'trusted-ca-file': join(certificates, 'server-ca.crt'),
      'cert-file': join(certificates, 'server-client.crt'),
      'key-file': join(certificates, 'server-client.key'),
      'peer-client-cert-auth': 'true',
      'peer-trusted-ca-file': join(certificates, 'peer-ca.crt'),
      'peer-cert-file': join(certificates, 'peer-server-client.crt'),
      'peer-key-file': join(certificates, 'peer-server-client.key'),
      logger: 'zap',
      'log-level': 'warn',
    }
    for (const argument of args) {
      const [name = '', value = 'true'] = argument.split(/=(.*)/s)
      flags[name] = value
    }
    const argv = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    // k3s runs etcd inside its own process, so etcd must end with the double.
    const watched = ['--pdeathsig', 'KILL', 'etcd', ...argv]
    const child = spawn('setpriv', watched, { stdio: ['ignore', 'ignore', 'pipe'] })
    this.#child = child
    let isRemoved = false
    let tail = ''
    child.stderr.setEncoding('utf8')
    child.stderr.on('data', (chunk: string) => {
      isRemoved ||= removalMark.test(tail + chunk)
      tail = chunk.slice(-100)
      process.stderr.write(chunk)
    })
    child.once('error', (error) => onEnd(new Fatal(`etcd: ${error.message}`)))
    // Not 'exit': that can come before the last log lines, which say why etcd ended.
    child.once('close', (code) => {
      if (this.#stopping) return
      if (isRemoved) this.#endRemoved()
      else onEnd(new Fatal(`etcd exited: ${code}`))
    })
  }

  /**
   * K3s and etcd itself wait for the news that this member was removed, and only one of them hears it (k3s
   * pkg/executor/embed/etcd/etcd.go, etcd server.go). K3s waits longer on a server that runs. When a server returns, etcd
   * hears it first: there is no tombstone. Either way k3s runs on without etcd.
   */
  #endRemoved(): void {
    if (this.#returns) {
      log('info', 'etcd server stopped')
      return
    }
    write(this.#tombstone, '')
    log('info', 'This node has been removed from the cluster - please restart k3s to rejoin the cluster')
  }

  /** Says that this member serves reads, so that the others know it. */
  noteServing(): void {
    this.#returns = false
  }

  /** Stops etcd and waits for its end. */
  async stop(): Promise<void> {
    const child = this.#child
    this.#stopping = true
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    const ended = new Promise((resolve) => child.once('exit', resolve))
    child.kill('SIGTERM')
    const timer = setTimeout(() => child.kill('SIGKILL'), 5_000)
    await ended
    clearTimeout(timer)
  }

  /** The local list, as `/db/info` shows it. */
  async members(): Promise<readonly Member[]> {
    const answer = await this.call('cluster/member/list', {})
    if (answer.status !== 200) throw new Error(answer.body)
    return (JSON.parse(answer.body) as { readonly members?: readonly Member[] }).members ?? []
  }

  /** Calls the JSON gateway of this member, or of the one at `url`. */
  call(path: string, body: object, url = `https://${this.#init.loopback}:2379`): Promise<Answer> {
    const certificates = join(this.#init.tls, 'etcd')
    return ask(`${url}/v3/${path}`, {
      method: 'POST',
      agent: this.#agent,
      body: JSON.stringify(body),
      ca: read(join(certificates, 'server-ca.crt')) ?? '',
      cert: read(join(certificates, 'client.crt')) ?? '',
      key: read(join(certificates, 'client.key')) ?? '',
    })
  }
}

/** The node in the name of a member. */
export function nodeOf(member: string): string {
  return member.replace(/-[0-9a-f]{8}$/, '')
}
