import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { vrrpIdOf } from '../../core/addresses/vrrp-id.ts'
import type { ApiAddressBlocker, RunProgram, ServiceManager } from '../../core/ports.ts'
import { errorText } from '../../errors/index.ts'
import { isExecutable, replaceFile } from '../../system/files.ts'
import { sha256 } from '../../system/sha256.ts'
import { findOtherDevice } from './conflict.ts'
import { deviceFor, placeOf } from './device.ts'
import { cidrOf, keepalivedConfig } from './keepalived-config.ts'
import type { Purpose } from './purposes.ts'
import { inUse, noInterface, notInstalled, notRoot, notStarted, taken, vrrpIdInUse } from './blockers.ts'
import { filterOtherGroups, removeVrrpFilter } from './vrrp-filter.ts'

export interface KeepalivedComponents {
  readonly services: ServiceManager
  readonly exec: RunProgram
  /** Whether an API of this cluster answers at this address. */
  readonly answersAt: (address: string) => Promise<boolean>
}

/** The configured address, and where its files are. */
export interface KeepalivedInit {
  readonly address: string
  readonly bits: number | undefined
  readonly device: string | undefined
  readonly vrrpId?: number
  /** For the files of keepalived. They need not survive a reboot. */
  readonly directory: string
  /** See `KeepalivedSettings`. */
  readonly priorityFile?: string
}

/** Pause after keepalived could not be started. */
const retryMs = 10_000

/** How often a running service is started again, in case it was stopped by hand. */
const restartMs = 30_000

/** Pause between two duplicate address detections, by the result of the last one. */
const detectMs = { free: 30_000, inUse: 5_000 }

/**
 * Lets keepalived move an address between nodes by VRRP (RFC 5798). It runs as a service and outlives the agent. Each
 * second it compares the uptime of the machine with the end of a lease, in the file `until`.
 */
export class Keepalived {
  readonly #purpose: Purpose
  readonly #components: KeepalivedComponents
  readonly #init: KeepalivedInit
  /** The configuration that keepalived was started with. `away`: it is stopped. Undefined: not known yet. */
  #started: { readonly text: string; readonly device: string; readonly atMs: number } | 'away' | undefined
  #failure: { readonly blocker: ApiAddressBlocker; readonly untilMs: number } | undefined
  /** The last duplicate address detection. `againAtMs` is infinite while the next one runs. */
  #detected:
    | { readonly device: string; conflict: ApiAddressBlocker | undefined; againAtMs: number }
    | undefined
  /** Senders of another VRRP group with the same id. */
  #otherGroup: readonly string[] = []
  #isCrashing = false

  constructor(components: KeepalivedComponents, init: KeepalivedInit, purpose: Purpose) {
    this.#components = components
    this.#init = init
    this.#purpose = purpose
  }

  get address(): string {
    return this.#init.address
  }

  get isHere(): boolean {
    return placeOf(this.address, networkInterfaces()) !== undefined
  }

  /** Undefined unless keepalived runs. */
  get device(): string | undefined {
    return typeof this.#started === 'object' && !this.#isCrashing ? this.#started.device : undefined
  }

  /** What is wrong although it has been started. */
  get trouble(): ApiAddressBlocker | undefined {
    if (this.#isCrashing) return notStarted(this.#purpose, 'it keeps exiting.')
    if (this.#otherGroup.length === 0) return undefined
    return vrrpIdInUse(this.#purpose, this.address, vrrpIdOf(this.#init), this.#otherGroup)
  }

  /** Detection takes seconds. It is awaited before the address is first taken, and later runs in the background. */
  async conflict(servers: readonly string[]): Promise<ApiAddressBlocker | undefined> {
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
        (mac) =>
          (detected.conflict = mac === undefined ? undefined : inUse(this.#purpose, address, device, mac)),
        () => undefined,
      )
      detected.againAtMs = performance.now() + detectMs[detected.conflict === undefined ? 'free' : 'inUse']
    }
    const detection = detect()
    if (known === undefined && !this.isHere) await detection
    return detected.conflict
  }

  async stop(): Promise<void> {
    if (this.#started === 'away') return
    const { services, exec } = this.#components
    const { unit, table } = this.#purpose
    const { state } = await services.state(unit)
    if (state !== 'absent') {
      await this.leaseUntil(0)
      await services.stop(unit)
      await removeVrrpFilter(exec, table)
      // Only a keepalived that was killed leaves its address behind.
      const left = placeOf(this.address, networkInterfaces())
      if (left?.cidr === cidrOf(this.#init) && (await this.#wasConfigured()))
        await exec(['ip', 'addr', 'del', left.cidr, 'dev', left.device])
    }
    this.#started = 'away'
    this.#detected = undefined
  }

  /** Starts keepalived if it does not run with the right configuration. */
  async run(): Promise<ApiAddressBlocker | undefined> {
    if (this.#failure !== undefined && performance.now() < this.#failure.untilMs) return this.#failure.blocker
    const links = networkInterfaces()
    const device = this.#init.device ?? deviceFor(this.address, links)
    const running = typeof this.#started === 'object' ? this.#started : undefined
    if (device === undefined || links[device] === undefined) {
      // The link of a running keepalived may be down briefly. keepalived handles that itself.
      if (running !== undefined) return undefined
      return placeOf(this.address, links) === undefined
        ? noInterface(this.#purpose, this.address, this.#init.device)
        : taken(this.#purpose, this.address)
    }
    const text = keepalivedConfig({ ...this.#init, device, check: `/bin/sh '${this.#path('check')}'` })
    if (running?.text === text && performance.now() < running.atMs + restartMs) return undefined
    this.#failure = undefined
    try {
      const blocker = await this.#start(text, device)
      if (blocker === undefined) this.#started = { text, device, atMs: performance.now() }
      return blocker
    } catch (error) {
      const blocker = notStarted(this.#purpose, errorText(error))
      this.#failure = { blocker, untilMs: performance.now() + retryMs }
      return blocker
    }
  }

  async #start(text: string, device: string): Promise<ApiAddressBlocker | undefined> {
    const { services, exec } = this.#components
    const { unit, table } = this.#purpose
    const program = findProgram('keepalived')
    if (program === undefined) return notInstalled(this.#purpose)
    if (await isOrdinaryUser()) return notRoot(this.#purpose)
    const { state, restarts } = await services.state(unit)
    this.#isCrashing = state === 'failed' || (state === 'starting' && restarts > 0)
    if (this.isHere && (state === 'absent' || !(await this.#wasConfigured())))
      return taken(this.#purpose, this.address)
    await mkdir(this.#init.directory, { recursive: true, mode: 0o755 })
    await writeFile(this.#path('check'), checkScript(this.#path('until')))
    // Senders that were noted for another id are no longer of interest.
    const before = await readFile(this.#path('keepalived.conf'), 'utf8').catch(() => text)
    if (before !== text) await removeVrrpFilter(exec, table)
    const group = { address: this.address, device, vrrpId: vrrpIdOf(this.#init) }
    this.#otherGroup = await filterOtherGroups(exec, group, table)
    await writeFile(this.#path('keepalived.conf'), text)
    await services.start({
      name: unit,
      description: this.#purpose.description,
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

  /** A keepalived from before a change of the address has not put the new one here: it is the machine's own. */
  async #wasConfigured(): Promise<boolean> {
    return (await readFile(this.#path('keepalived.conf'), 'utf8').catch(() => '')).includes(
      ` ${this.address}/`,
    )
  }

  #path(name: string): string {
    return join(this.#init.directory, name)
  }

  /** The lease lasts until the machine has been up for this many seconds. */
  async leaseUntil(seconds: number): Promise<void> {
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

export async function uptime(): Promise<number> {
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
