import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberItem, MemberList, StatusResource } from '../../api/resources.ts'
import type { NodeId } from '../../core/model/ids.ts'
import type { RolloutStrategy } from '../../core/model/rollout.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import { awaitedServers, isOpen } from '../../core/planner/schedule.ts'
import { are, listed } from '../../core/status/phrases.ts'
import { clockText } from '../../core/status/rollout.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import type { ImageSource } from '../../os/ports.ts'
import { ask } from '../agent-access.ts'
import type { Flag, Invocation } from '../command.ts'
import type { ImageArchive } from './image-archive.ts'
import { archiveOf } from './image-archive.ts'
import type { OlderState } from './older-machine.ts'
import { OlderMachine } from './older-machine.ts'
import { wayThrough } from './way-through.ts'

// While a machine of the cluster has muster 0.1.0, no plan can speak of a roll-out: that machine could not read it. So
// whoever gives the order upgrades these machines through ssh, by the rules of a roll-out. Everything follows from what
// the machines say, so that the same command goes on after an interruption.

/** Flag of every command that may have to upgrade older machines. */
export const sshKeyFlag: Readonly<Record<'ssh-key', Flag>> = {
  'ssh-key': {
    type: 'string',
    value: 'FILE',
    summary: 'key for the other machines, while some have muster 0.1.0: these are upgraded through ssh',
  },
}

/** What the machines are to run, and how fast. */
export interface OlderSiteOrder {
  readonly image: { readonly source: ImageSource }
  readonly change: { readonly pace: RolloutStrategy; readonly without: readonly NodeId[] }
}

/** Times in milliseconds. */
export interface Patience {
  /** Between two looks at the cluster, and at a machine that restarts: an answer costs it work. */
  readonly pause: number
  readonly look: number
  /** A machine that goes down still answers for so long. */
  readonly goingDown: number
  /** An agent that has just started does not hear all machines yet, and a plan takes a moment. */
  readonly settling: number
  /** An image has three tries of ten minutes each. Who is away for longer does not come back by itself. */
  readonly away: number
}

const patience: Patience = {
  pause: 2_000,
  look: 15_000,
  goingDown: 60_000,
  settling: 60_000,
  away: 3_600_000,
}
const drainSeconds = 300
/** etcd shares the overlay, and the overlay of 0.1.0 drops its heartbeats when a copy fills it. */
const overlayBytesPerSecond = 2 * 1_024 * 1_024
/** Most addresses of a machine that are tried for the copy: each may take 20 s. */
const lanAddressesMax = 3

const readyPhases: readonly string[] = ['k3s-ready', 'k3s-outdated']
/** Phases in which a machine has come as far as it will without help. */
const settledPhases: readonly string[] = [...readyPhases, 'stopped']

/**
 * Brings an image to all machines whose muster knows no roll-outs, one after another. Resolves with 0 when the cluster
 * understands the order itself; with 1 after an interrupt. Throws ERR_OLDER_HALTED, ERR_OLDER_OFF, ERR_OLDER_SSH,
 * ERR_OLDER_MACHINE.
 */
export async function upgradeOlderSite(
  invocation: Invocation,
  order: OlderSiteOrder,
  times: Patience = patience,
): Promise<ExitCode> {
  const site = new OlderSite(invocation, order.change, await archiveOf(order.image.source), times)
  try {
    return await site.upgrade()
  } catch (error) {
    if (!invocation.signal.aborted) throw error
    invocation.terminal.stderr.write('Stopped. The same command goes on where it was.\n')
    return 1
  }
}

interface View {
  readonly level: number
  readonly isActive: boolean
  /** Of the plan, servers first. */
  readonly machines: readonly MemberItem[]
}

class OlderSite {
  readonly #invocation: Invocation
  readonly #order: OlderSiteOrder['change']
  readonly #image: ImageArchive
  readonly #times: Patience
  #said = ''

  constructor(invocation: Invocation, order: OlderSiteOrder['change'], image: ImageArchive, times: Patience) {
    this.#times = times
    this.#invocation = invocation
    this.#order = order
    this.#image = image
  }

  async upgrade(): Promise<ExitCode> {
    const finished = new Set<NodeId>()
    let settledAt = performance.now() + this.#times.settling
    for (;;) {
      const { level, machines } = await this.#see()
      if (level > 1) return 0
      const older = machines.filter((one) => one.level === 1)
      const first = older.find(({ self }) => self)
      if (first !== undefined) {
        this.#say(`${first.name} was upgraded by hand. Waiting until its image has proved itself.`)
        await this.#pause(this.#times.pause)
        continue
      }
      const next = older.find(
        ({ nodeId, liveness }) =>
          liveness === 'alive' && !finished.has(nodeId) && !this.#order.without.includes(nodeId),
      )
      if (next === undefined) {
        const names = listed(older.map(({ name }) => name))
        if (performance.now() > settledAt) throw unsettled(names)
        this.#say(names === '' ? 'The cluster goes on to the new muster.' : `Waiting for ${names}.`)
        await this.#pause(this.#times.pause)
        continue
      }
      await this.#bring(next)
      finished.add(next.nodeId)
      settledAt = performance.now() + this.#times.settling
    }
  }

  /** Brings the image to one machine, whatever was done already. */
  async #bring(one: MemberItem): Promise<void> {
    const { name, nodeId } = one
    const { version } = this.#image.manifest
    const machine = this.#reach(one)
    let restartedAt = Number.NEGATIVE_INFINITY
    let answeredAt = performance.now()
    for (;;) {
      const state = await this.#look(machine, nodeId, restartedAt > 0)
      const now = performance.now()
      if (state !== undefined) answeredAt = now
      else if (now - answeredAt > this.#times.away)
        throw halted(name, 'it did not come back from its restart')
      switch (state?.kind) {
        case 'rejected':
          await machine.release(name)
          throw halted(name, state.reason)
        case 'lacks':
          await this.#install(one, machine)
          continue
        case 'staged':
          if (now - restartedAt < this.#times.goingDown) break
          await this.#restart(one, machine)
          restartedAt = performance.now()
          break
        case 'good':
          if (await this.#isSettled(nodeId)) return this.#say(`${name} runs image ${version}, and is well.`)
          this.#say(`${name} runs image ${version}. Waiting until its k3s is ready.`)
          break
        case 'trial':
          this.#say(`${name} runs image ${version}. Waiting until it has proved itself.`)
          break
        case undefined:
          this.#say(restartedAt > 0 ? `${name} restarts.` : `${name} does not answer. Waiting for it.`)
      }
      await this.#pause(this.#times.look)
    }
  }

  /** Copies the image beside the overlay if possible. The host key is known by now, from a login over the overlay. */
  async #install(one: MemberItem, machine: OlderMachine): Promise<void> {
    const { name } = one
    this.#say(`${name} gets image ${this.#image.manifest.version}.`)
    await this.#handOver(one, machine)
    let told = 0
    const onProgress = (share: number): void => {
      const percent = Math.floor(share * 4) * 25
      if (percent > told) this.#say(`${name} has ${percent} % of the image.`)
      told = percent
    }
    for (const address of lanAddressesOf(one)) {
      const direct = this.#reach(one, address)
      if (await direct.isReachable()) return direct.install(this.#image, Number.POSITIVE_INFINITY, onProgress)
    }
    const rate = `${overlayBytesPerSecond / 1_024 ** 2} MiB/s`
    this.#say(`SSH reaches ${name} only over the overlay, which etcd shares: the copy is limited to ${rate}.`)
    await machine.install(this.#image, overlayBytesPerSecond, onProgress)
  }

  /** Moves the lead of etcd away from a server, if possible to one that is upgraded already. */
  async #handOver({ name, nodeId, role }: MemberItem, machine: OlderMachine): Promise<void> {
    if (role !== 'control-plane') return
    const successors = (await this.#see()).machines
      .filter((one) => one.role === 'control-plane' && one.nodeId !== nodeId && isWell(one))
      .toSorted((a, b) => b.level - a.level)
    const fault = await machine.handOver(successors.map(({ address4 }) => address4))
    if (fault !== '') this.#say(`Could not move the lead of etcd away from ${name}: ${fault}.`)
  }

  /** How far a machine is; undefined: it does not answer, which a restart explains. */
  async #look(machine: OlderMachine, id: NodeId, isExpected: boolean): Promise<OlderState | undefined> {
    const { machines } = await this.#see()
    const member = machines.find(({ nodeId }) => nodeId === id)
    if (member?.liveness !== 'alive') return undefined
    // It says so only when its image has proved itself.
    if (member.level > 1) return { kind: 'good' }
    try {
      return await machine.look(this.#image.manifest.imageId)
    } catch (error) {
      const isSsh = error instanceof MusterError && error.code === 'ERR_SSH'
      if (!isSsh || this.#invocation.signal.aborted) throw error
      if (isExpected) return undefined
      throw new MusterError(
        'ERR_OLDER_SSH',
        { name: member.name, detail: String(error.details['detail']) },
        { cause: error },
      )
    }
  }

  async #isSettled(id: NodeId): Promise<boolean> {
    const { machines } = await this.#see()
    const member = machines.find(({ nodeId }) => nodeId === id)
    return member?.liveness === 'alive' && settledPhases.includes(member.phase)
  }

  /** Restarts a machine as soon as the others can miss it. */
  async #restart(one: MemberItem, machine: OlderMachine): Promise<void> {
    const { name } = one
    let isDrained = false
    let isRestarting = false
    try {
      for (;;) {
        let wait = await this.#waitBefore(one)
        if (wait === undefined && !isDrained) {
          await this.#drain(one)
          isDrained = true
          continue
        }
        if (wait === undefined) await this.#handOver(one, machine)
        wait ??= await machine.restart(this.#image)
        if (wait === undefined) break
        this.#say(`${name} is next to restart. It waits: ${wait}.`)
        await this.#pause(this.#times.look)
      }
      isRestarting = true
    } finally {
      if (isDrained && !isRestarting) await machine.release(name)
    }
  }

  /** Why a machine must not restart now; undefined: it may. */
  async #waitBefore({ nodeId, role }: MemberItem): Promise<string | undefined> {
    const { pace, without } = this.#order
    if (pace.window !== null && !isOpen(pace, Date.now() / 1_000))
      return `no machine restarts before ${clockText(pace.window.from)} UTC`
    const { machines, isActive } = await this.#see()
    if (!isActive) return 'the cluster is not active'
    const servers = machines.filter((one) => one.role === 'control-plane')
    if (role === 'control-plane') {
      const unwell = servers.filter((one) => one.nodeId !== nodeId && !isWell(one)).map((one) => one.nodeId)
      const awaited = awaitedServers(servers.length, unwell, without)
      const names = servers.filter((one) => awaited.includes(one.nodeId)).map(({ name }) => name)
      if (names.length > 0)
        return `${listed(names)} ${are(names.length)} not ready, and etcd could not miss another server`
    }
    const checker = servers.find(isWell)
    if (pace.check === '' || checker === undefined) return undefined
    const fault = await this.#reach(checker).check(pace.check)
    return fault === undefined ? undefined : `the check on ${checker.name} fails: ${fault}`
  }

  /** Moves the pods of a machine away, as far as possible: a server can do that, and this one may be it. */
  async #drain({ name, nodeId }: MemberItem): Promise<void> {
    const { machines } = await this.#see()
    const servers = machines.filter((one) => one.role === 'control-plane' && one.liveness === 'alive')
    const server = servers.find((one) => one.nodeId === nodeId) ?? servers[0]
    if (server === undefined) return
    this.#say(`Draining ${name}.`)
    const fault = await this.#reach(server).drain(name, drainSeconds)
    if (fault !== '') this.#say(`${name} is not drained: ${fault}.`)
  }

  #reach({ name, nodeId, address4 }: MemberItem, lanAddress?: string): OlderMachine {
    const destination = wayThrough(this.#invocation, { name, nodeId, address: address4 }, lanAddress)
    return new OlderMachine(destination, this.#invocation)
  }

  /** What the agent says of the cluster. It may be away for a moment. */
  async #see(): Promise<View> {
    const answeredBy = performance.now() + this.#times.settling
    for (;;) {
      try {
        const { plan } = await ask<StatusResource>(this.#invocation, '/v1/status')
        const { items } = await ask<MemberList>(this.#invocation, '/v1/members')
        const place = ({ role, name }: MemberItem): string => `${role === 'control-plane' ? 0 : 1} ${name}`
        return {
          level: plan?.level ?? 1,
          isActive: plan?.phase === 'active',
          machines: items
            .filter(({ role }) => role !== '')
            .toSorted((a, b) => (place(a) < place(b) ? -1 : 1)),
        }
      } catch (error) {
        const isAway = error instanceof MusterError && error.code === 'ERR_AGENT_UNREACHABLE'
        if (!isAway || performance.now() > answeredBy) throw error
        await this.#pause(this.#times.pause)
      }
    }
  }

  async #pause(ms: number): Promise<void> {
    await sleep(ms, undefined, { signal: this.#invocation.signal })
  }

  #say(line: string): void {
    if (line !== this.#said) this.#invocation.terminal.stderr.write(`${line}\n`)
    this.#said = line
  }
}

function isWell({ liveness, phase }: MemberItem): boolean {
  return liveness === 'alive' && readyPhases.includes(phase)
}

/** The addresses that a machine announces outside the overlay, IPv4 first. They become arguments of ssh. */
function lanAddressesOf({ endpoints, address4, address6 }: MemberItem): readonly string[] {
  const hosts = new Set(endpoints.flatMap((endpoint) => multiaddrHost(endpoint) ?? []))
  return [...hosts]
    .filter((host) => isIP(host) !== 0 && !/^fe80:|%/i.test(host) && host !== address4 && host !== address6)
    .toSorted((a, b) => isIP(a) - isIP(b))
    .slice(0, lanAddressesMax)
}

function unsettled(names: string): MusterError {
  if (names !== '') return new MusterError('ERR_OLDER_OFF', { names })
  const detail = 'All machines have the new muster, but the cluster does not go on to it.'
  return new MusterError('ERR_NOT_READY', { detail })
}

function halted(name: string, detail: string): MusterError {
  return new MusterError('ERR_OLDER_HALTED', { name, detail: detail.replace(/\.$/, '') })
}
