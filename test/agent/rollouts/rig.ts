import type { DrainProgress } from '../../../src/agent/features/nodes/own-node.ts'
import { ReleaseController } from '../../../src/agent/features/rollouts/release-controller.ts'
import type { Runtime } from '../../../src/agent/runtime/runtime.ts'
import type { OperationItem } from '../../../src/api/site-resources.ts'
import type { Release, SystemIntent, SystemReport } from '../../../src/core/model/rollout.ts'
import type {
  Installations,
  Installed,
  ChunkExchange,
  PrepareWork,
  ProgramResult,
  Releases,
  RunProgram,
} from '../../../src/core/ports.ts'
import { runControllers } from '../../support/controllers.ts'
import { boardOf } from '../../support/operations.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

export const image: Release = {
  id: 'b1'.repeat(32),
  version: '2',
  pieces: 'b2'.repeat(32),
  bytes: 10,
  k3sVersion: '',
}
export const intent: SystemIntent = {
  number: 0,
  serial: 1,
  image,
  config: null,
  turn: null,
  check: null,
  sources: ['m1', 'm2'],
}
const chunkCount = 20

/** What outlives a process: the disk of a machine. */
export interface Disk {
  /** Chunks of each release. */
  readonly chunks: Map<string, number>
  readonly prepared: Set<string>
  runs: string
  isProven: boolean
  refused: string
}

export const newDisk = (): Disk => ({
  chunks: new Map(),
  prepared: new Set(),
  runs: 'old',
  isProven: true,
  refused: '',
})

/** A keeper in virtual time, with a machine and a site in memory. */
export class Rig implements Installations, ChunkExchange {
  readonly time = new VirtualTime()
  readonly stop = new AbortController()
  readonly runtime: Runtime
  readonly disk: Disk
  readonly keeper: ReleaseController
  readonly reports: SystemReport[] = []
  readonly fetched: string[] = []
  readonly commands: string[] = []
  /** Chunks that the other machines have, by machine. */
  sites: Readonly<Record<string, number | 'busy' | 'silent'>> = { m1: chunkCount, m2: chunkCount }
  fault: Error | undefined
  restartFault: Error | undefined
  /** The cluster has no backup from before the rollout yet. */
  isRolloutWaiting = false
  podFailure: string | undefined
  other: OperationItem | undefined
  /** What Kubernetes says. The node learns it only by asking. */
  hold: string | undefined
  #knownHold: string | undefined
  drainMs = 3_000
  drained = 0
  stays = 0
  attempts = 0
  result: () => Promise<ProgramResult> = async () => ({ exitCode: 0, stdout: '', stderr: '' })
  wanted: SystemIntent | undefined
  /** What the machine restarted into, and whether it was asked to, and had said that it would. */
  /** For each handover of etcd's lead: how many restarts came before it. */
  handOvers: number[] = []
  restarts: { readonly id: string; readonly isAllowed: boolean }[] = []

  constructor(disk: Disk = newDisk()) {
    this.disk = disk
    const drainFrom = { at: undefined as number | undefined }
    const run: RunProgram = async (argv) => {
      this.commands.push(argv.join(' '))
      return this.result()
    }
    const quiet = (): undefined => undefined
    this.keeper = new ReleaseController({
      installations: this,
      chunks: this,
      backups: this,
      holds: {
        hold: () => this.#knownHold,
        refresh: async () => void (this.#knownHold = this.hold),
        onChange: quiet,
      },
      board: boardOf(() => this.other),
      pods: { watch: () => () => this.podFailure },
      distribution: { handOver: async () => void this.handOvers.push(this.restarts.length) },
      run,
      signal: this.stop.signal,
      time: this.time,
      logger: { debug: quiet, info: quiet, warn: quiet, error: quiet },
      node: {
        restart: (): DrainProgress => {
          drainFrom.at ??= this.time.now()
          this.drained += 1
          return { isOver: this.time.now() - drainFrom.at >= this.drainMs, message: '' }
        },
        stay: () => {
          drainFrom.at = undefined
          this.stays += 1
        },
      },
    })
    this.runtime = runControllers([this.keeper, this.keeper.check], this.time, this.stop)
    this.keeper.watch((report) => void this.reports.push(report))
  }

  want(change: Partial<SystemIntent> = {}): void {
    const before = this.wanted ?? intent
    this.wanted = { ...before, ...change, number: before.number + 1 }
    this.keeper.want(this.wanted)
  }

  get last(): SystemReport | undefined {
    return this.reports.at(-1)
  }

  /** State and detail of all reports. */
  get told(): readonly string[] {
    return this.reports.map(({ state, detail }) => `${state} ${detail}`.trim())
  }

  async look(releases: Releases): Promise<Installed> {
    await this.time.sleep(100)
    const { id = '' } = releases.image ?? {}
    const { runs, isProven, refused, prepared } = this.disk
    if (!isProven) return { state: 'trial', detail: '' }
    if (runs === id || id === '') return { state: 'done', detail: '' }
    if (refused === id) return { state: 'refused', detail: 'it went back' }
    return { state: prepared.has(id) ? 'ready' : 'getting', detail: '' }
  }

  async prepare(releases: Releases, work: PrepareWork): Promise<void> {
    this.attempts += 1
    const { id } = releases.image!
    if (this.fault !== undefined) throw this.fault
    // There is one free slot.
    this.disk.prepared.clear()
    for (let chunk = this.disk.chunks.get(id) ?? 0; chunk < chunkCount; chunk++) {
      await work.fetch(`${chunk}`)
      await this.time.sleep(200, work.signal)
      work.signal.throwIfAborted()
      this.disk.chunks.set(id, chunk + 1)
      work.onProgress((chunk + 1) / chunkCount)
    }
    this.disk.prepared.add(id)
  }

  async restart(releases: Releases): Promise<void> {
    const { id } = releases.image!
    if (this.restartFault !== undefined) throw this.restartFault
    const { turn, image: wanted } = this.wanted!
    const isAllowed = turn !== null && this.last?.turn === turn && wanted?.id === id
    this.restarts.push({ id, isAllowed })
    this.disk.runs = id
    this.disk.isProven = false
  }

  async readChunk(): Promise<Uint8Array | undefined> {
    return undefined
  }

  serve(): void {
    // Nobody asks.
  }

  async fetch(from: string, chunk: string): Promise<Uint8Array | 'absent' | 'busy'> {
    await this.time.sleep(50)
    const has = this.sites[from] ?? 0
    if (has === 'silent') throw new Error('no answer')
    if (has === 'busy') return 'busy'
    if (Number(chunk) >= has) return 'absent'
    this.fetched.push(from)
    return Uint8Array.of(1)
  }
}
