import { createWriteStream } from 'node:fs'
import { mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { configPath } from '../../core/k3s/files.ts'
import type { DataOrigin, K3sSecrets, K3sStep } from '../../core/k3s/types.ts'
import type { Backups, RunProgram } from '../../core/ports.ts'
import { exists, syncPath } from '../../system/files.ts'
import { authorityFiles, moveOwnFiles, readAuthority, secretsOf, writeAuthority } from './authority.ts'
import { readK3sFiles } from './disk.ts'
import { databasePath, snapshotOf } from './etcd-database.ts'
import type { K3sLayout } from './layout.ts'
import { layoutUnder } from './layout.ts'
import { replaceKeys } from './new-keys.ts'
import { removeRoleData } from './role-data.ts'
import type { ScratchInit } from './scratch.ts'
import { restoreError, Scratch } from './scratch.ts'

/** What is kept of a restored `server` directory. k3s makes the rest again, with the right paths in it. */
const keptFiles: readonly string[] = [
  ...authorityFiles.map((name) => `tls/${name}`),
  ...['passwd', 'ipsec.psk', 'encryption-config.json', 'encryption-state.json'].map((name) => `cred/${name}`),
  'tls/dynamic-cert-regenerate',
  'db/etcd',
]

/** Any address does for a trial, which has no network. */
const trialAddress = '192.0.2.1'

/** What `Restorer` needs. */
export interface RestorerInit extends Omit<ScratchInit, 'name'> {
  readonly backups: () => Pick<Backups, 'unpack' | 'sealAside'>
  /** Stops this machine's own k3s, with its pods. */
  readonly stopK3s: () => Promise<void>
  /** Closes k3s' ports to all but this address. */
  readonly closeFirewall: (address: string) => Promise<void>
  readonly wallClock: () => Date
}

/**
 * Replaces this machine's k3s data with a restored etcd. Each stage ends with a rename, and a restore that was interrupted
 * continues after the last one:
 *
 * ```
 *   source ─▶ snapshot ─▶ k3s restores it in a scratch directory ─▶ new keys ─▶ result
 *   old database ─▶ encrypted backup ─▶ deleted                     result ─▶ `server`
 * ```
 */
export class Restorer {
  readonly #init: RestorerInit

  constructor(init: RestorerInit) {
    this.#init = init
  }

  /** Returns the secrets of the restored cluster. Throws ERR_RESTORE, and what `Backups` throws. */
  async restore(step: Extract<K3sStep, { kind: 'restore' }>): Promise<K3sSecrets> {
    const { own, stopK3s, wallClock } = this.#init
    const scratch = new Scratch({ ...this.#init, name: 'restore' })
    const result = layoutUnder(scratch.pathOf('result'))
    if ((await readAuthority(own))?.grant !== step.grant) {
      await stopK3s()
      if ((await readAuthority(result))?.grant !== step.grant) await this.#build(scratch, result, step)
      await this.#sealDatabase(step.before)
      await removeRoleData(own, false, wallClock())
      await moveOwnFiles(own.server, result.server)
      await rm(own.server, { recursive: true, force: true })
      await rename(result.server, own.server)
      await syncPath(own.data)
    }
    await scratch.remove()
    return secretsOf((await readAuthority(own))!)
  }

  /** Turns the database of a stopped server into an encrypted backup, and deletes what an interrupted restore has left. */
  async putAside(origin: DataOrigin): Promise<void> {
    await this.#sealDatabase(origin)
    await new Scratch({ ...this.#init, name: 'restore' }).remove()
  }

  /** A database without its secrets stays as it is. */
  async #sealDatabase(origin: DataOrigin | null): Promise<void> {
    const { own, backups } = this.#init
    const secrets = await this.#ownSecrets(origin)
    if (origin === null || secrets === undefined) return
    await backups().sealAside(snapshotOf(own.etcd), { ...origin, secrets })
    await rm(databasePath(own.etcd))
    await rm(own.etcd, { recursive: true })
  }

  /** Proves that k3s can restore a snapshot. This machine's own k3s keeps running. Throws ERR_RESTORE. */
  async rehearse(snapshot: string, secrets: K3sSecrets): Promise<void> {
    const scratch = new Scratch({ ...this.#init, name: 'trial' })
    const text = `node-name: trial\nnode-ip: ${trialAddress}\nadvertise-address: ${trialAddress}\n`
    try {
      await scratch.prepare([{ path: configPath, text }])
      await scratch.restore(snapshot, secrets, trialAddress)
    } finally {
      await scratch.remove()
    }
  }

  async #build(
    scratch: Scratch,
    result: K3sLayout,
    step: Extract<K3sStep, { kind: 'restore' }>,
  ): Promise<void> {
    const { own, exec, closeFirewall, wallClock } = this.#init
    const others = (await readK3sFiles(own.root, own.config)).filter(({ path }) => path !== configPath)
    try {
      await scratch.prepare([...others, { path: configPath, text: step.config }])
      const snapshot = scratch.pathOf('snapshot.db')
      let secrets = await this.#fetch(step, snapshot)
      await scratch.restore(snapshot, secrets, step.address)
      await rm(snapshot)
      if (step.newKeys) {
        await closeFirewall(step.address)
        secrets = await replaceKeys(scratch, secrets, wallClock())
      }
      for (const name of keptFiles)
        await moveIfThere(join(scratch.layout.server, name), join(result.server, name))
      await writeFile(result.staleNodes, '')
      await syncFileSystem(exec, result.server)
      await writeAuthority(result.server, { grant: step.grant, ...secrets })
    } catch (error) {
      await scratch.remove().catch(() => undefined)
      throw error
    }
  }

  /** Writes the source as a plain snapshot, and returns its secrets. */
  async #fetch({ source, before }: Extract<K3sStep, { kind: 'restore' }>, path: string): Promise<K3sSecrets> {
    if (source.kind === 'backup') return this.#init.backups().unpack(source, path)
    const secrets = await this.#ownSecrets(before)
    if (secrets === undefined) throw restoreError('this node has no etcd database')
    await pipeline(snapshotOf(this.#init.own.etcd), createWriteStream(path, { mode: 0o600 }))
    return secrets
  }

  /** The secrets of the database that is here; undefined if there is none. After a restore, the record may lag behind. */
  async #ownSecrets(origin: DataOrigin | null): Promise<K3sSecrets | undefined> {
    const { own } = this.#init
    if (!(await exists(databasePath(own.etcd)))) return undefined
    const stored = await readAuthority(own)
    return stored === undefined ? origin?.secrets : secretsOf(stored)
  }
}

async function moveIfThere(from: string, to: string): Promise<void> {
  if (!(await exists(from))) return
  await mkdir(dirname(to), { recursive: true, mode: 0o700 })
  await rename(from, to)
}

/** k3s does not sync the files that it writes. */
async function syncFileSystem(exec: RunProgram, path: string): Promise<void> {
  const { exitCode, stderr } = await exec(['sync', '-f', path], { timeoutMs: 600_000 })
  if (exitCode !== 0) throw restoreError(`cannot write to the disk: ${stderr.trim()}`)
}
