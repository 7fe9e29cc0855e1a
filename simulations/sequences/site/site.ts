import { K3sSite } from '../../world/k3s.ts'
import { Process, sleep } from '../sandbox/time.ts'
import { componentsOf } from './components.ts'
import { Registry } from './images.ts'
import { Machine, type Premises } from './machine.ts'
import { Lan } from './network.ts'
import { RolloutApi } from './rollout-api.ts'
import type { Shop } from './shop.ts'
import type { AppCluster } from './apps.ts'

/** The machines, and what they share. It lives in the current directory. */
export class Site implements Premises {
  readonly appClusters = new Map<string, AppCluster>()
  readonly machines: Machine[] = []
  readonly lan = new Lan()
  readonly registry = new Registry()
  readonly rolloutApi = new RolloutApi()
  readonly k3s: K3sSite
  readonly componentsOf = componentsOf
  /** What the owner did. The indented lines are what commands printed and agents logged. */
  readonly story: string[] = []
  /** The machines that a rollout has rebooted. */
  readonly rolloutReboots: Machine[] = []
  /** The editions of the site's manifest, in the order in which servers gave them to k3s. */
  readonly appliedManifests: string[] = []
  /** The site folder in which the owner works; empty if there is none. */
  folder = ''
  /** Undefined: the site has no volumes, and no restic. */
  shop: Shop | undefined
  readonly #timeline = Process.current.timeline
  #activeAt = 0

  constructor() {
    const at = (index: number): Machine => this.machines[index - 1]!
    const sendsTo = (a: number, b: number): boolean =>
      a === b ||
      at(a)
        .components.overlay.state()
        .peers.some(({ id }) => id === at(b).id)
    this.k3s = new K3sSite({
      timeline: this.#timeline,
      random: Process.current.fork().random,
      startMs: [200, 700],
      promoteMs: 500,
      powered: (index) => at(index).isOn,
      reaches: (a, b) => this.lan.reaches(a, b) && sendsTo(a, b) && sendsTo(b, a),
      hangs: () => false,
      addressOf: (index) => at(index).components.overlay.state().address4,
      backup: (index) => at(index).unpacked,
      restores: () => true,
      tell: ({ machine, what, detail }) => this.log(at(machine), `k3s: ${what} ${detail}`),
    })
  }

  get running(): readonly Machine[] {
    return this.machines.filter(({ isOn }) => isOn)
  }

  /** The running machines that no other has banned. A stolen server may go on serving its thief. */
  get trusted(): readonly Machine[] {
    const { running } = this
    return running.filter(
      ({ id }) => !running.some(({ components }) => components.network.gater.isBanned(id)),
    )
  }

  /** How many clusters are serving. */
  get clusterCount(): number {
    return new Set(this.trusted.flatMap(({ etcd }) => etcd ?? [])).size
  }

  /** Installs a new machine from an ISO with this file. */
  async install(siteFile: string): Promise<Machine> {
    const machine = new Machine(this, this.machines.length + 1, siteFile)
    this.machines.push(machine)
    this.tell(`${machine.name} is installed`)
    await machine.boot()
    return machine
  }

  async cutPower(): Promise<void> {
    this.tell('the power fails, and returns')
    await Promise.all(this.running.map((machine) => machine.boot()))
  }

  tell(line: string): void {
    this.#activeAt = this.#timeline.now
    this.story.push(line)
  }

  log({ name }: Pick<Machine, 'name'>, message: string): void {
    this.tell(`    ${(this.#timeline.now / 1_000).toFixed(1)} ${name}: ${message}`)
  }

  /** Waits until nothing has been logged for this long, or for half a minute. */
  async quietFor(ms: number): Promise<void> {
    const end = this.#timeline.now + 30_000
    while (this.#timeline.now < Math.min(end, this.#activeAt + ms)) await sleep(500)
  }
}
