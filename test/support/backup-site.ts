import { createHash, randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { vi } from 'vitest'
import { createCrypto } from '../../src/adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../../src/adapters/crypto/identity.ts'
import { BackupController } from '../../src/agent/features/backups/controller.ts'
import { Runtime } from '../../src/agent/runtime/runtime.ts'
import { realTime, type Time } from '../../src/system/time.ts'
import { newOperatorKey, type OperatorKey } from '../../src/client/operator.ts'
import { type BackupFiles, createBackupFiles } from '../../src/components/backups.ts'
import type { BackupConfig } from '../../src/config/backup.ts'
import { withBackups } from '../../src/core/backups/shown.ts'
import { freshRecord } from '../../src/core/k3s/record.ts'
import type { K3sSecrets } from '../../src/core/k3s/types.ts'
import { firstAccess } from '../../src/core/model/access.ts'
import type { Crypto } from '../../src/core/model/crypto.ts'
import type { MemberRecord, MembershipView } from '../../src/core/model/member.ts'
import { bodyHash, planHash } from '../../src/core/model/plan-hash.ts'
import type { CertifiedPlan, PlanBody, PlanHeader } from '../../src/core/model/plan.ts'
import type { Release } from '../../src/core/model/rollout.ts'
import { rolloutOf } from '../../src/core/model/rollout.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import type { ChunkExchange } from '../../src/core/ports.ts'
import { JsonCache } from '../../src/system/json-cache.ts'
import { sha256 } from '../../src/system/sha256.ts'

// Production backup controllers with real keys and files. The plan, the network, etcd and time are played.

export const secrets: K3sSecrets = {
  caHash: 'ca'.repeat(32),
  serverPassword: 'server-secret',
  agentPassword: 'agent-secret',
}
export const siteConfig = '#cloud-config\nmuster:\n  token: secret\n'

/** These bytes as etcd would send them. */
export function snapshotOf(database: Uint8Array): Buffer {
  return Buffer.concat([database, createHash('sha256').update(database).digest()])
}

export async function* inParts(bytes: Uint8Array, size = 32_768): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

export interface SiteNode {
  readonly id: string
  readonly name: string
  readonly root: string
  readonly seed: Uint8Array
  readonly crypto: Crypto
  readonly log: string[]
  isOn: boolean
  stopping: AbortController
  /** Its etcd has no quorum. */
  isCutOff: boolean
  specKeys: MemberRecord['specKeys']
  files: BackupFiles
  backups: BackupController
  serve: Parameters<ChunkExchange['serve']>[0]
}

interface PlanSettings {
  readonly epoch: number
  readonly servers: number
  readonly operators: readonly OperatorKey[]
  readonly config: Release | null
}

export class BackupSite implements AsyncDisposable {
  readonly directory: string = mkdtempSync(join(tmpdir(), 'muster-backups-'))
  readonly key: OperatorKey = newOperatorKey()
  readonly keyPath: string = join(this.directory, 'operator.key')
  /** Sorted by id; the first ones are the servers. */
  readonly nodes: readonly SiteNode[]
  readonly clusterId: string = randomBytes(16).toString('hex')
  database: Uint8Array = randomBytes(2_000)
  revision = 1
  /** The snapshots that were restored on trial, and why the next trial fails. */
  readonly rehearsed: Buffer[] = []
  trialFault: string | undefined
  #settings: PlanSettings
  readonly #plans: CertifiedPlan[] = []
  readonly #offsite: BackupConfig | undefined
  #now = 0
  readonly #sleepers = new Set<() => void>()
  readonly #time: Time = {
    now: () => this.#now,
    wallMs: () => Date.now(),
    // Only a controller's tick waits for the test.
    sleep: (ms, signal) =>
      ms !== 1_000
        ? realTime.sleep(ms < 1_000 ? 1 : ms, signal)
        : new Promise((resolve) => {
            this.#sleepers.add(resolve)
            if (signal?.aborted === true) resolve()
          }),
  }

  constructor({ nodes, servers, offsite }: { nodes: number; servers: number; offsite?: BackupConfig }) {
    writeFileSync(this.keyPath, this.key.privateKeyText, { mode: 0o600 })
    this.#offsite = offsite
    this.#settings = { epoch: 0, servers, operators: [this.key], config: null }
    this.nodes = Array.from({ length: nodes }, () => identityFromSeed(generateSeed()))
      .toSorted((a, b) => (a.nodeId < b.nodeId ? -1 : 1))
      .map((identity, index) => {
        const name = `n${index}`
        const own = { id: identity.nodeId, seed: identity.seed, crypto: createCrypto({ identity }) }
        return {
          ...own,
          name,
          root: join(this.directory, name),
          log: [],
          specKeys: {},
        } as unknown as SiteNode
      })
    this.change({})
    for (const node of this.nodes) this.start(node)
  }

  get plan(): CertifiedPlan {
    return this.#plans.at(-1)!
  }

  node(index: number): SiteNode {
    return this.nodes[index]!
  }

  /** Certifies another plan. */
  change(changes: Partial<PlanSettings>): void {
    const { epoch, servers, operators, config } = (this.#settings = { ...this.#settings, ...changes })
    const body: PlanBody = {
      spec: defaultSpec,
      operatorKey: this.key.publicKey,
      operatorSerial: 0,
      prefix6: 'fd00::/64',
      caHash: secrets.caHash,
      assignments: this.nodes.map(({ id, name }, index) => ({
        nodeId: id,
        role: index < servers ? 'control-plane' : 'worker',
        name,
        address4: `10.144.0.${index + 1}`,
        address6: `fd00::${index + 1}`,
        reason: 'for a test',
      })),
      retired: [],
      access: {
        ...firstAccess('none', 'open'),
        operators: operators.map(({ publicKey }) => publicKey).toSorted(),
      },
      passes: [],
      rollout: config === null ? null : { ...rolloutOf({}), config, serial: 1 },
      evidence: [],
    }
    const { id, crypto } = this.node(0)
    const header: PlanHeader = {
      level: 2,
      networkId: 'a'.repeat(64),
      epoch,
      generation: this.#plans.length,
      parentHash: '',
      clusterId: this.clusterId,
      phase: 'active',
      voters: [id],
      grant: { number: 1, team: [id] },
      openChange: null,
      bodyHash: bodyHash(body, crypto),
    }
    this.#plans.push({
      plan: { header, body },
      certificate: { ballot: { number: 0, proposer: id }, terms: null, votes: [] },
    })
  }

  /** Starts a node's agent with what is on its disk. */
  start(node: SiteNode): void {
    const note = ({ reason }: { reason?: string }, message: string): void =>
      void node.log.push(`${reason}: ${message}`)
    const logger = { debug: note, info: note, warn: note, error: note }
    Object.assign(node, { isOn: true, specKeys: {} })
    node.files = createBackupFiles({ ...node, config: this.#offsite, logger })
    this.setFreeShare(node, 0.5)
    const { signal } = (node.stopping = new AbortController())
    node.backups = new BackupController({
      signal,
      files: node.files,
      offsiteMs: this.#offsite?.offsiteMs,
      offsiteRetry: new JsonCache(join(node.root, 'offsite-retry.json')),
      fetched: new JsonCache(join(node.root, 'backup-fetched.json')),
      crypto: node.crypto,
      distribution: {
        snapshot: async () =>
          node.isCutOff ? undefined : { revision: this.revision, parts: inParts(snapshotOf(this.database)) },
        rehearse: async (path) => {
          this.rehearsed.push(readFileSync(path))
          if (this.trialFault !== undefined) throw new Error(this.trialFault)
        },
      },
      chunks: { serve: (read) => (node.serve = read), fetch: (from, chunk) => this.#fetch(from, chunk) },
      state: {
        load: async () => ({
          chain: [],
          values: { k3s: { ...freshRecord(this.plan.plan.header, 1), secrets } },
        }),
      },
      siteConfig: async () => siteConfig,
      view: () => ({
        chain: {
          headers: this.#plans.map(({ plan, certificate }) => ({ header: plan.header, certificate })),
          newest: this.plan,
          hash: planHash(this.plan.plan.header, node.crypto),
        },
        membership: this.#membership(node),
      }),
      connected: () => this.nodes.filter((other) => other.isOn && other !== node).map(({ id }) => id),
      show: (shown) => (node.specKeys = withBackups(node.specKeys, shown)),
      logger,
      time: this.#time,
    })
    node.serve = (chunk) => node.backups.readChunk(chunk)
    new Runtime({ time: this.#time, logger, signal }).start(node.backups)
  }

  async stop(node: SiteNode): Promise<void> {
    node.isOn = false
    node.stopping.abort()
    await node.backups.stop()
  }

  /** Plays a disk of 100 GB. */
  setFreeShare({ files: { store } }: SiteNode, share: number, totalBytes = 1e11): void {
    const spy = vi.spyOn(store, 'space')
    spy.mockImplementation(async () => {
      await Object.getPrototypeOf(store).space.call(store)
      return { totalBytes, freeBytes: share * totalBytes }
    })
  }

  /** Lets time pass in one step, then ticks without time until the nodes have reacted to each other. */
  async pass(ms = 0): Promise<void> {
    this.#now += ms
    for (let quiet = 0; quiet < 2;) {
      const before = JSON.stringify(this.nodes.map(({ specKeys }) => specKeys))
      await Promise.all(this.nodes.map(({ backups }) => backups.settled()))
      const sleepers = [...this.#sleepers]
      this.#sleepers.clear()
      for (const wake of sleepers) wake()
      await new Promise(setImmediate)
      quiet = before === JSON.stringify(this.nodes.map(({ specKeys }) => specKeys)) ? quiet + 1 : 0
    }
    await Promise.all(this.nodes.map(({ backups }) => backups.settled()))
  }

  /** Ticks until a request has ended. */
  async serving<T>(request: Promise<T>, stepMs = 0): Promise<T> {
    const state = { isOver: false }
    const end = (): boolean => (state.isOver = true)
    request.then(end, end)
    while (!state.isOver) await this.pass(stepMs)
    return request
  }

  /** The names of the running nodes that hold a backup. */
  holdersOf(id: string): readonly string[] {
    return this.nodes
      .filter(({ isOn, files }) => isOn && files.store.find(id)?.isImported === false)
      .map(({ name }) => name)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.stop(node)))
    await Promise.all(this.nodes.map(({ backups }) => backups.settled()))
    rmSync(this.directory, { recursive: true, force: true })
  }

  async #fetch(from: string, chunk: string): Promise<Uint8Array | 'absent'> {
    const source = this.nodes.find(({ id, isOn }) => id === from && isOn)
    if (source === undefined) throw new Error('not connected')
    const bytes = await source.serve(chunk)
    if (bytes !== undefined && sha256(bytes) !== chunk) throw new Error('other bytes')
    return bytes ?? 'absent'
  }

  #membership(self: SiteNode): MembershipView {
    const members = this.nodes.map(({ id, isOn, specKeys }) => ({
      record: {
        nodeId: id,
        specKeys,
        phase: 'k3s-ready',
        facts: { zone: '', k3sVersion: 'v1.36.1+k3s1' },
        plan: { clusterId: this.clusterId },
      } as MemberRecord,
      liveness: isOn ? ('alive' as const) : ('dead' as const),
      since: 0,
    }))
    return { self: self.id, members }
  }
}

/** Flips one bit of a file. */
export function spoil(path: string, at: number): void {
  const bytes = readFileSync(path)
  bytes[at < 0 ? bytes.length + at : at]! ^= 1
  writeFileSync(path, bytes)
}
