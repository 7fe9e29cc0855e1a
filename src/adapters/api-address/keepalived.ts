import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import type {
  ApiAddress,
  ApiAddressBlocker,
  ApiAddressPlace,
  RunProgram,
  ServiceManager,
} from '../../core/ports.ts'
import { errorText } from '../../errors/index.ts'
import { isExecutable, replaceFile } from '../../system/files.ts'
import { sha256 } from '../../system/sha256.ts'
import { findOtherDevice } from './conflict.ts'
import { deviceFor, placeOf } from './device.ts'
import { cidrOf, keepalivedConfig, vrrpIdOf } from './keepalived-config.ts'
import { addressesBeside } from './neighbours.ts'
import { inUse, noInterface, notInstalled, notRoot, taken, vrrpIdInUse } from './blockers.ts'
import { filterOtherGroups, removeVrrpFilter } from './vrrp-filter.ts'

/** What `createApiAddress` needs. */
export interface ApiAddressComponents {
  readonly services: ServiceManager
  readonly exec: RunProgram
  /** Whether the API of this machine answers, and has read from a majority of etcd. */
  readonly isApiReady: () => Promise<boolean>
  /** Whether an API of this cluster answers at this address. */
  readonly answersAt: (address: string) => Promise<boolean>
}

/** The configured address, and where its files are. */
export interface ApiAddressInit {
  readonly address: string
  readonly bits: number | undefined
  readonly device: string | undefined
  readonly vrrpId?: number
  /** For the files of keepalived. They need not survive a reboot. */
  readonly directory: string
}

const unit = 'muster-api-address'

/** The agent may be silent for this long: a restart takes a few seconds. */
const silenceSecondsMax = 10

/** For this long after its last good answer, the API may fail to answer: etcd may be electing a leader. */
const failureSecondsMax = 3

/** Pause after keepalived could not be started. */
const retryMs = 10_000

/** How often a running service is started again, in case it was stopped by hand. */
const restartMs = 30_000

/** Pause between two duplicate address detections, by the result of the last one. */
const detectMs = { free: 30_000, inUse: 5_000 }

/**
 * Lets keepalived move the address between the servers by VRRP (RFC 5798). keepalived runs as a service and outlives the
 * agent. Each second it compares the uptime of the machine with a limit in the file `until`, which `takePart` moves on
 * while the API answers. So the address also leaves a server whose agent died or hangs. The limit is not moved while
 * a device outside the cluster has the address.
 */
export function createApiAddress(components: ApiAddressComponents, init: ApiAddressInit): ApiAddress {
  return new Keepalived(components, init)
}

class Keepalived implements ApiAddress {
  readonly #components: ApiAddressComponents
  readonly #init: ApiAddressInit
  /** The configuration that keepalived was started with. `away`: it is stopped. Undefined: not known yet. */
  #started: { readonly text: string; readonly device: string; readonly atMs: number } | 'away' | undefined
  #failure: { readonly blocker: ApiAddressBlocker; readonly untilMs: number } | undefined
  /** Uptime of the machine at the last good answer of the API. */
  #readyAt = Number.NEGATIVE_INFINITY
  /** The last duplicate address detection. `againAtMs` is infinite while the next one runs. */
  #detected:
    | { readonly device: string; conflict: ApiAddressBlocker | undefined; againAtMs: number }
    | undefined
  /** Senders of another VRRP group with the same id. */
  #otherGroup: readonly string[] = []

  constructor(components: ApiAddressComponents, init: ApiAddressInit) {
    this.#components = components
    this.#init = init
  }

  get address(): string {
    return this.#init.address
  }

  async takePart(servers: readonly string[] = []): Promise<ApiAddressBlocker | undefined> {
    const blocker = await this.#run()
    if (blocker !== undefined) return blocker
    const conflict = await this.#conflict(servers)
    if (conflict !== undefined) {
      await this.#allowUntil(0)
      return conflict
    }
    const askedAt = await uptime()
    const isReady = await this.#components.isApiReady()
    if (isReady) this.#readyAt = askedAt
    await this.#allowUntil(this.#readyAt + (isReady ? silenceSecondsMax : failureSecondsMax))
    if (this.#otherGroup.length === 0) return undefined
    return vrrpIdInUse(this.address, vrrpIdOf(this.#init), this.#otherGroup)
  }

  /** Detection takes seconds. It is awaited before the address is first taken, and later runs in the background. */
  async #conflict(servers: readonly string[]): Promise<ApiAddressBlocker | undefined> {
    if (typeof this.#started !== 'object') return undefined
    const { address } = this
    const { device } = this.#started
    const known = this.#detected?.device === device ? this.#detected : undefined
    const detected = (this.#detected = known ?? { device, conflict: undefined, againAtMs: 0 })
    if (performance.now() < detected.againAtMs) return detected.conflict
    detected.againAtMs = Number.POSITIVE_INFINITY
    const detect = async (): Promise<void> => {
      // Without a result, the last one stands.
      await findOtherDevice(this.#components, { address, device, servers }).then(
        (mac) => (detected.conflict = mac === undefined ? undefined : inUse(address, device, mac)),
        () => undefined,
      )
      detected.againAtMs = performance.now() + detectMs[detected.conflict === undefined ? 'free' : 'inUse']
    }
    const detection = detect()
    if (known === undefined && placeOf(address, networkInterfaces()) === undefined) await detection
    return detected.conflict
  }

  async giveAway(): Promise<void> {
    if (this.#started === 'away') return
    const { services, exec } = this.#components
    const { state } = await services.state(unit)
    if (state !== 'absent') {
      await this.#allowUntil(0)
      await services.stop(unit)
      await removeVrrpFilter(exec)
      // Only a keepalived that was killed leaves its address behind.
      const left = placeOf(this.address, networkInterfaces())
      if (left?.cidr === cidrOf(this.#init)) await exec(['ip', 'addr', 'del', left.cidr, 'dev', left.device])
    }
    this.#started = 'away'
    this.#detected = undefined
  }

  async find(): Promise<ApiAddressPlace> {
    if (placeOf(this.address, networkInterfaces()) !== undefined) return { kind: 'here' }
    if (!(await this.#components.answersAt(this.address))) return { kind: 'nowhere' }
    return { kind: 'elsewhere', neighbours: await addressesBeside(this.#components.exec, this.address) }
  }

  /** Starts keepalived if it does not run with the right configuration. */
  async #run(): Promise<ApiAddressBlocker | undefined> {
    if (this.#failure !== undefined && performance.now() < this.#failure.untilMs) return this.#failure.blocker
    const links = networkInterfaces()
    const device = this.#init.device ?? deviceFor(this.address, links)
    const running = typeof this.#started === 'object' ? this.#started : undefined
    if (device === undefined || links[device] === undefined) {
      // The link of a running keepalived may be down briefly. keepalived handles that itself.
      if (running !== undefined) return undefined
      return placeOf(this.address, links) === undefined
        ? noInterface(this.address, this.#init.device)
        : taken(this.address)
    }
    const text = keepalivedConfig({ ...this.#init, device, check: `/bin/sh '${this.#path('check')}'` })
    if (running?.text === text && performance.now() < running.atMs + restartMs) return undefined
    this.#failure = undefined
    try {
      const blocker = await this.#start(text, device)
      if (blocker === undefined) this.#started = { text, device, atMs: performance.now() }
      return blocker
    } catch (error) {
      const message = `keepalived failed to start on this server: ${errorText(error)}`
      const blocker = { reason: 'KeepalivedFailed', message, hint: `See \`journalctl -u ${unit}\`.` }
      this.#failure = { blocker, untilMs: performance.now() + retryMs }
      return blocker
    }
  }

  async #start(text: string, device: string): Promise<ApiAddressBlocker | undefined> {
    const { services, exec } = this.#components
    const program = findProgram('keepalived')
    if (program === undefined) return notInstalled
    if (await isOrdinaryUser()) return notRoot
    const { state } = await services.state(unit)
    if (state === 'absent' && placeOf(this.address, networkInterfaces()) !== undefined)
      return taken(this.address)
    await mkdir(this.#init.directory, { recursive: true, mode: 0o755 })
    await writeFile(this.#path('check'), checkScript(this.#path('until')))
    // Senders that were noted for another id are no longer of interest.
    const before = await readFile(this.#path('keepalived.conf'), 'utf8').catch(() => text)
    if (before !== text) await removeVrrpFilter(exec)
    const group = { address: this.address, device, vrrpId: vrrpIdOf(this.#init) }
    this.#otherGroup = await filterOtherGroups(exec, group)
    await writeFile(this.#path('keepalived.conf'), text)
    await services.start({
      name: unit,
      description: 'Address of the Kubernetes API (keepalived)',
      command: [
        program,
        '--dont-fork',
        '--vrrp',
        '--log-console',
        '--no-syslog',
        `--use-file=${this.#path('keepalived.conf')}`,
        `--pid=${this.#path('keepalived.pid')}`,
        `--vrrp_pid=${this.#path('vrrp.pid')}`,
        // Unused by keepalived, but a service is only restarted if its command changes.
        `--config-id=${sha256(text).slice(0, 16)}`,
      ],
      environment: {},
    })
    return undefined
  }

  #path(name: string): string {
    return join(this.#init.directory, name)
  }

  /** keepalived may hold the address until the machine has been up for this many seconds. */
  async #allowUntil(seconds: number): Promise<void> {
    await mkdir(this.#init.directory, { recursive: true, mode: 0o755 })
    await replaceFile(this.#path('until'), (part) => writeFile(part, `${Math.max(0, Math.ceil(seconds))}\n`))
  }
}

/** Runs each second, so it starts no program. Uptime, because the clock may be set at any time. */
function checkScript(limit: string): string {
  return `read -r up _ </proc/uptime && read -r limit <'${limit}' && [ "\${up%%.*}" -lt "$limit" ]\n`
}

/** Whether this is root only in a user namespace, where keepalived treats every check as passed. */
async function isOrdinaryUser(): Promise<boolean> {
  return (await readFile('/proc/self/setgroups', 'utf8').catch(() => '')).trim() === 'deny'
}

async function uptime(): Promise<number> {
  return Number.parseFloat(await readFile('/proc/uptime', 'utf8'))
}

/** The PATH of a service may lack the directories for the administrator's programs. */
function findProgram(name: string): string | undefined {
  const directories = [...(process.env['PATH'] ?? '').split(':'), '/usr/sbin', '/sbin', '/usr/local/sbin']
  return directories
    .filter((directory) => directory.startsWith('/'))
    .map((directory) => join(directory, name))
    .find(isExecutable)
}
