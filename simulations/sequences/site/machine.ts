import { randomBytes } from 'node:crypto'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { runAgent } from '../../../src/agent/main.ts'
import { callRoute } from '../../../src/api/call.ts'
import type { CallRoute, ResponseOf } from '../../../src/api/routes.ts'
import type { Components, ComponentsInit, OperatorGate } from '../../../src/components/index.ts'
import type { BirthRecord } from '../../../src/core/identity/birth.ts'
import type { NodeId } from '../../../src/core/model/ids.ts'
import { performReset } from '../../../src/os/install/reset.ts'
import { systemPaths } from '../../../src/os/model/layout.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { type SiteConfig, siteConfigOfMachine } from '../../../src/os/site-config/site-config.ts'
import type { K3sSite } from '../../world/k3s.ts'
import type { Etcd, Snapshot } from '../../world/k3s-parts.ts'
import { demand } from '../beliefs.ts'
import { listeners } from '../sandbox/sockets.ts'
import { Process, sleep } from '../sandbox/time.ts'
import { type AppCluster, emptyCluster } from './apps.ts'
import { imageOf, type Registry } from './images.ts'
import type { Host, Lan } from './network.ts'
import type { RolloutApi } from './rollout-api.ts'
import type { Shop } from './shop.ts'

type MachineComponents = Components & { readonly network: Host }

/** What the machines of a site share. */
export interface Premises {
  readonly machines: readonly Machine[]
  readonly lan: Lan
  readonly registry: Registry
  readonly k3s: K3sSite
  readonly rolloutApi: RolloutApi
  readonly appClusters: Map<string, AppCluster>
  readonly shop: Shop | undefined
  readonly clusterCount: number
  readonly rolloutReboots: Machine[]
  readonly appliedManifests: string[]
  log(machine: Machine, message: string): void
  componentsOf(machine: Machine, init: ComponentsInit): Promise<MachineComponents>
}

const bootMs = 1_000

export function newHardware(): Omit<BirthRecord, 'machineId' | 'diskSerial'> {
  return { productUuid: randomBytes(16).toString('hex'), macs: [randomBytes(6).toString('hex')] }
}

/** A machine with the muster OS: a directory, and the production agent while it has power. */
export class Machine {
  readonly site: Premises
  readonly index: number
  /** Also its root directory. */
  readonly name: string
  readonly socket: string
  readonly siteConfig: SiteConfig
  readonly slots = { running: '1.0.0', spare: '', next: '1.0.0' }
  rolloutRebootCount = 0
  birth: BirthRecord
  isOnTrial = false
  clockErrorMs = 0
  readonly pinnedImages = new Map<string, string>()
  /** Its checksum is the edition of the site's file that this boot uses. */
  manifest = { checksum: '', isWithheld: false }
  /** The snapshot that k3s is about to restore. */
  unpacked: Snapshot | undefined
  /** The site's file for new machines, while a window for network boot is open. */
  netbootFile: string | undefined
  /** Those of the agent's last start. */
  components!: MachineComponents
  operatorGate!: OperatorGate
  #process: Process | undefined

  constructor(site: Premises, index: number, siteFile: string) {
    this.site = site
    this.index = index
    this.name = `m${index}`
    this.socket = this.path('/run/muster/agent.sock')
    this.siteConfig = siteConfigOfMachine(this.name)
    this.birth = { ...newHardware(), machineId: randomBytes(16).toString('hex'), diskSerial: this.name }
    this.#write('/config/cloud-config/20_medium.yaml', siteFile)
    this.#write(`${systemPaths.imageKeys}/site.pem`, this.site.registry.publicPem)
    this.#write(systemPaths.boot, JSON.stringify({ mode: 'installed' }))
    this.#bind('/var/lib/muster', this.path('/config/state'))
    this.#bind('/var/lib/rancher', this.path('/persist/var/lib/rancher'))
    this.#bind('/mnt/share', 'share')
  }

  get id(): NodeId {
    return this.components.self
  }

  /** Each write to etcd begins a copy, so a restore finds that of its time. */
  get appCluster(): AppCluster | undefined {
    const [writes, { appClusters }] = [this.etcd?.writes, this.site]
    const last = writes?.at(-1) ?? ''
    if (writes === undefined) return undefined
    if (!appClusters.has(last))
      appClusters.set(
        last,
        structuredClone(writes.flatMap((write) => appClusters.get(write) ?? []).at(-1) ?? emptyCluster()),
      )
    return appClusters.get(last)
  }

  get isOn(): boolean {
    return this.#process?.isAlive === true
  }

  get uptimeMs(): number {
    return this.#process?.run(() => performance.now()) ?? 0
  }

  get hasBooted(): boolean {
    return this.uptimeMs > bootMs
  }

  get isServer(): boolean {
    return this.site.k3s.placeOf(this.index).etcd !== undefined
  }

  /** The etcd that this machine serves with a quorum. */
  get etcd(): Etcd | undefined {
    const { k3s } = this.site
    return k3s.etcds.get(k3s.openCluster(this.index) ?? '')
  }

  path(path: string): string {
    return join(this.name, path)
  }

  get<R extends CallRoute & `GET ${string}`>(route: R): Promise<ResponseOf<R>> {
    return callRoute<CallRoute>(this.socket, route, undefined) as Promise<ResponseOf<R>>
  }

  powerOff(): void {
    this.#process?.kill()
    this.netbootFile = undefined
    if (this.site.shop?.running?.on === this) this.site.shop.running = undefined
    this.site.k3s.powerOff(this.index)
  }

  /** Cuts the power if it is on. Resolves when the agent runs. */
  async boot(): Promise<void> {
    this.powerOff()
    this.#process = Process.current.fork()
    this.#process.after(bootMs, () => void this.#start())
    await sleep(bootMs + 10)
  }

  rebootForRollout(): void {
    demand(
      this.site.shop?.phase !== 'stop' || this.site.clusterCount === 0,
      'data',
      `${this.name} reboots while a move has stopped the pod`,
    )
    this.site.rolloutReboots.push(this)
    this.rolloutRebootCount += 1
    this.isOnTrial = true
    Process.current.after(100, () => void this.boot())
  }

  async #start(): Promise<void> {
    const { slots, site, siteConfig } = this
    if ((await performReset(createInstaller(), this.name, '')).restart) site.k3s.wipe(this.index)
    if (slots.next !== slots.running) Object.assign(slots, { spare: slots.running, running: slots.next })
    rmSync(this.path(systemPaths.configTrial), { force: true })
    const { tried } = await siteConfig.begin(imageOf(slots.running).id)
    const { text } = tried ?? (await siteConfig.own())!
    this.#write('/etc/muster/site.yaml', text)
    this.manifest = { checksum: /edition-(\d+)/.exec(text)![1]!, isWithheld: false }
    void this.#runAgent()
    if (!this.isOnTrial) return
    await siteConfig.cameUp()
    while (!site.k3s.observe(this.index).ready) await sleep(500)
    await siteConfig.conclude({ end: 'good', awaited: '' })
    this.isOnTrial = false
  }

  #runAgent(): Promise<void> {
    const log = (_: object, message: string): void => this.site.log(this, message)
    return runAgent(
      { root: this.name, configFiles: [], k3sPath: undefined, services: 'process', logFormat: 'json' },
      new AbortController().signal,
      {
        createComponents: async (init) => (this.components = await this.site.componentsOf(this, init)),
        logger: { debug: () => undefined, info: log, warn: log, error: log },
        listen: (accept) => void listeners.set(this.socket, { process: Process.current, accept }),
      },
    )
  }

  #write(path: string, text: string): void {
    mkdirSync(dirname(this.path(path)), { recursive: true })
    writeFileSync(this.path(path), text, { mode: 0o600 })
  }

  #bind(path: string, source: string): void {
    for (const directory of [source, dirname(this.path(path))]) mkdirSync(directory, { recursive: true })
    symlinkSync(resolve(source), this.path(path))
  }
}
