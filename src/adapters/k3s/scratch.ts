import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { K3sFile, K3sSecrets } from '../../core/k3s/types.ts'
import type { RunProgram, ServiceManager } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import { embeddedText } from '../../system/embedded-text.ts'
import { exists, readIfThere } from '../../system/files.ts'
import { hashOfCa } from './authority.ts'
import type { K3sLayout } from './layout.ts'
import { layoutUnder } from './layout.ts'

const isolated = embeddedText(new URL('isolated.sh', import.meta.url))
const privateFiles = embeddedText(new URL('private-files.sh', import.meta.url))

/** A slow disk needs minutes for a database near etcd's quota. k3s waits forever for an etcd that does not start. */
const runMsMax = 20 * 60_000
const pollMs = 200

/** What a `Scratch` needs. */
export interface ScratchInit {
  /** Names its directory and its unit. */
  readonly name: 'restore' | 'trial'
  /** The paths of this machine's own k3s. */
  readonly own: K3sLayout
  readonly binary: string
  readonly environment: Readonly<Record<string, string>>
  readonly services: ServiceManager
  readonly exec: RunProgram
}

/**
 * A k3s server with a data directory of its own, beside the real one. A mount namespace protects the real one's files.
 * It runs as a unit, because the agent's sandbox allows no namespaces.
 */
export class Scratch {
  readonly layout: K3sLayout
  readonly #init: ScratchInit
  readonly #unit: string

  constructor(init: ScratchInit) {
    this.#init = init
    this.layout = layoutUnder(join(init.own.data, `muster-${init.name}`))
    this.#unit = `k3s-${init.name}`
  }

  /** A path for a file of the caller. It is deleted with the rest. */
  pathOf(name: string): string {
    return join(this.layout.root, name)
  }

  /** Starts afresh with these files of flags, which k3s reads in this order. */
  async prepare(files: readonly K3sFile[]): Promise<void> {
    const { data, etcd, config } = this.layout
    await this.remove()
    await mkdir(etcd, { recursive: true, mode: 0o700 })
    await mkdir(`${config}.d`, { recursive: true, mode: 0o700 })
    // k3s would unpack itself again.
    await mkdir(join(this.#init.own.data, 'data'), { recursive: true })
    await symlink(join(this.#init.own.data, 'data'), join(data, 'data'))
    for (const { path, text } of files) {
      const isBase = basename(dirname(path)) !== basename(`${config}.d`)
      await writeFile(isBase ? config : join(`${config}.d`, basename(path)), text, { mode: 0o600 })
    }
  }

  /** Sets the passwords with which k3s starts. */
  async setPasswords({ serverPassword, agentPassword }: Omit<K3sSecrets, 'caHash'>): Promise<void> {
    // For a restore, k3s insists on its own token file, whatever the flags say.
    for (const path of [this.pathOf('token'), join(this.layout.server, 'token')])
      await writeFile(path, `${serverPassword}\n`, { mode: 0o600 })
    await writeFile(this.pathOf('agent-token'), `${agentPassword}\n`, { mode: 0o600 })
  }

  /** Makes a one-member etcd of a snapshot, where no network reaches it. Throws ERR_RESTORE. */
  async restore(snapshot: string, secrets: K3sSecrets, address: string): Promise<void> {
    const result = this.pathOf('restore.log')
    await this.setPasswords(secrets)
    const k3s = this.#server([
      '--cluster-reset',
      `--cluster-reset-restore-path=${snapshot}`,
      '--flannel-iface=lo',
    ])
    await this.#start(['unshare', '--net', 'sh', '-c', isolated, 'sh', address, result, ...k3s], result)
    await this.until('k3s to restore the snapshot', () => exists(result))
    await this.stop()
    // k3s ends with an error text when it has succeeded, so its exit code tells nothing.
    const log = (await readIfThere(result)) ?? ''
    if (!log.includes('membership has been reset'))
      throw restoreError(`k3s refused the snapshot: ${lastError(log)}`)
    if (hashOfCa((await readIfThere(join(this.layout.tls, 'server-ca.crt'))) ?? '') !== secrets.caHash)
      throw restoreError("the snapshot's CA is not the one of its cluster")
  }

  /** Starts the API server alone, with more flags. The caller closes the firewall first. */
  serve(flags: readonly string[]): Promise<void> {
    const off = ['agent', 'scheduler', 'controller-manager', 'cloud-controller', 'helm-controller']
    return this.#start(this.#server([...off.map((part) => `--disable-${part}`), ...flags]))
  }

  /** Runs a command of k3s against that server. Throws ERR_RESTORE. */
  async command(words: readonly string[]): Promise<void> {
    const token = ((await readIfThere(this.pathOf('token'))) ?? '').trim()
    const argv = [
      this.#init.binary,
      ...words,
      '--data-dir',
      this.layout.data,
      '--server',
      'https://127.0.0.1:6443',
    ]
    const environment = { ...this.#environment, K3S_TOKEN: token }
    const { exitCode, stderr } = await this.#init.exec(argv, { environment, timeoutMs: 120_000 })
    if (exitCode !== 0)
      throw restoreError(`\`k3s ${words.slice(0, 2).join(' ')}\` failed: ${lastError(stderr)}`)
  }

  /** Polls until something is true. Throws ERR_RESTORE if that takes too long, or if k3s keeps ending. */
  async until(what: string, isTrue: () => Promise<boolean>): Promise<void> {
    const endAt = performance.now() + runMsMax
    for (let polls = 1; !(await isTrue()); polls++) {
      await sleep(pollMs)
      if (polls % 10 !== 0) continue
      const { restarts, detail } = await this.#init.services.state(this.#unit)
      if (restarts < 3 && performance.now() < endAt) continue
      throw restoreError(`gave up waiting for ${what}${detail === '' ? '' : `: ${detail}`}`)
    }
  }

  stop(): Promise<void> {
    return this.#init.services.stop(this.#unit)
  }

  /** Stops k3s and deletes the directory, which holds a plain copy of the cluster's data. */
  async remove(): Promise<void> {
    if (!(await exists(this.layout.root))) return
    await this.stop()
    await rm(this.layout.root, { recursive: true, force: true })
  }

  #server(flags: readonly string[]): readonly string[] {
    const { data, kubeconfig } = this.layout
    return [
      ...[this.#init.binary, 'server', '--data-dir', data, '--write-kubeconfig', kubeconfig, '--server='],
      ...['--token-file', this.pathOf('token'), '--agent-token-file', this.pathOf('agent-token')],
      // With S3, k3s would look for the snapshot there.
      ...['--etcd-s3=false', '--etcd-disable-snapshots', ...flags],
    ]
  }

  get #environment(): Readonly<Record<string, string>> {
    return { ...this.#init.environment, K3S_CONFIG_FILE: this.layout.config }
  }

  #start(program: readonly string[], unlessExists?: string): Promise<void> {
    const roots = [this.#init.own.root || '/', this.layout.root]
    const command = ['unshare', '--mount', 'sh', '-c', privateFiles, 'sh', ...roots, ...program]
    const description = `Lightweight Kubernetes (${this.#init.name} of a snapshot)`
    const unit = { name: this.#unit, description, command, environment: this.#environment, isPlain: true }
    return this.#init.services.start(unlessExists === undefined ? unit : { ...unit, unlessExists })
  }
}

export function restoreError(detail: string): MusterError {
  return new MusterError('ERR_RESTORE', { detail })
}

/** The line of a log that says most about its end. */
function lastError(log: string): string {
  const lines = log.trim().split('\n')
  const line = lines.findLast((one) => /level=fatal|Shutdown request/.test(one)) ?? lines.at(-1) ?? ''
  return (/msg="(.*)"/.exec(line)?.[1] ?? line).slice(0, 400)
}
