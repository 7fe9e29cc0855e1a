import { isIP } from 'node:net'
import type { MemberItem } from '../../api/resources.ts'
import type { NodeId } from '../../core/model/ids.ts'
import type { RolloutStrategy } from '../../core/model/rollout.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import { isOpen, nextOpeningText } from '../../core/model/window.ts'
import { awaitedServers } from '../../core/planner/schedule.ts'
import { are, listed } from '../../core/status/phrases.ts'
import { MusterError } from '../../errors/index.ts'
import type { ImageSource } from '../../os/ports.ts'
import type { ImageArchive } from './image-archive.ts'
import { archiveOf } from './image-archive.ts'
import type { ImageState } from './machine.ts'
import { LegacyMachine } from './machine.ts'
import type { Session } from '../session.ts'
import { routeToNode, type SshLogin } from './route.ts'

// While any node runs muster 0.1.0, a plan cannot contain a rollout, because that node could not decode it. So the client
// upgrades these nodes itself over SSH, by the rules of a rollout. It keeps no state: every step follows from what the nodes
// report, so calling it again resumes an interrupted upgrade.

/** The image for the nodes, and the rollout strategy. */
export interface LegacyUpgrade extends SshLogin {
  readonly image: { readonly source: ImageSource }
  readonly change: { readonly pace: RolloutStrategy; readonly without: readonly NodeId[] }
}

export interface LegacyTimings {
  /** How often the cluster is polled. */
  readonly clusterPollMs: number
  /** How often a rebooting node is polled. Each poll is an SSH login. */
  readonly nodePollMs: number
  /** How long a node may still respond while it shuts down. */
  readonly shutdownMs: number
  /** How long a restarted agent needs to see all nodes, and the cluster to agree on a plan. */
  readonly settleMs: number
  /** An image gets three boots of ten minutes each. A node that is offline for longer will not recover. */
  readonly offlineMs: number
}

const defaultTimings: LegacyTimings = {
  clusterPollMs: 2_000,
  nodePollMs: 15_000,
  shutdownMs: 60_000,
  settleMs: 60_000,
  offlineMs: 3_600_000,
}
const drainSeconds = 300
/** etcd shares the overlay, and the overlay of 0.1.0 drops its heartbeats when a copy fills it. */
const overlayBytesPerSecond = 2 * 1_024 * 1_024
/** Most addresses of a machine that are tried for the copy: each may take 20 s. */
const lanAddressesMax = 3

const readyPhases: readonly string[] = ['k3s-ready', 'k3s-outdated']
/** Phases in which a machine makes no further progress on its own. */
const settledPhases: readonly string[] = [...readyPhases, 'stopped']

/**
 * Upgrades the nodes that run muster 0.1.0, one at a time. Resolves when the cluster supports rollouts. Throws
 * ERR_OLDER_HALTED, ERR_OLDER_OFF, ERR_OLDER_SSH, ERR_OLDER_MACHINE.
 */
export async function upgradeLegacySite(
  session: Session,
  upgrade: LegacyUpgrade,
  timings: LegacyTimings = defaultTimings,
): Promise<void> {
  await new LegacySite(session, upgrade, await archiveOf(upgrade.image.source), timings).upgrade()
}

interface View {
  readonly level: number
  readonly isActive: boolean
  /** The nodes in the plan, servers first. */
  readonly machines: readonly MemberItem[]
}

class LegacySite {
  readonly #session: Session
  readonly #upgrade: LegacyUpgrade
  readonly #image: ImageArchive
  readonly #timings: LegacyTimings
  #lastMessage = ''

  constructor(session: Session, upgrade: LegacyUpgrade, image: ImageArchive, timings: LegacyTimings) {
    this.#session = session
    this.#upgrade = upgrade
    this.#image = image
    this.#timings = timings
  }

  async upgrade(): Promise<void> {
    const finished = new Set<NodeId>()
    let settledAt = performance.now() + this.#timings.settleMs
    for (;;) {
      const { level, machines } = await this.#pollCluster()
      if (level > 1) return
      const older = machines.filter((one) => one.level === 1)
      const first = older.find(({ self }) => self)
      if (first !== undefined) {
        this.#report(`${first.name} was upgraded manually. Waiting for its health check.`)
        await this.#session.sleep(this.#timings.clusterPollMs)
        continue
      }
      const next = older.find(
        ({ nodeId, liveness }) =>
          liveness === 'alive' && !finished.has(nodeId) && !this.#upgrade.change.without.includes(nodeId),
      )
      if (next === undefined) {
        const names = listed(older.map(({ name }) => name))
        if (performance.now() > settledAt) throw unsettled(names)
        this.#report(
          names === ''
            ? 'Waiting for the cluster to switch to the new protocol level.'
            : `Waiting for ${names}.`,
        )
        await this.#session.sleep(this.#timings.clusterPollMs)
        continue
      }
      await this.#upgradeNode(next)
      finished.add(next.nodeId)
      settledAt = performance.now() + this.#timings.settleMs
    }
  }

  /** Upgrades one node, skipping the steps that are already done. */
  async #upgradeNode(one: MemberItem): Promise<void> {
    const { name, nodeId } = one
    const { version } = this.#image.manifest
    const machine = this.#machineOf(one)
    let rebootedAt = Number.NEGATIVE_INFINITY
    let answeredAt = performance.now()
    for (;;) {
      const state = await this.#pollNode(machine, nodeId, rebootedAt > 0)
      const now = performance.now()
      if (state !== undefined) answeredAt = now
      else if (now - answeredAt > this.#timings.offlineMs)
        throw halted(name, 'it did not come back after its reboot')
      switch (state?.kind) {
        case 'rejected':
          await machine.uncordon(name)
          throw halted(name, state.reason)
        case 'missing':
          await this.#install(one, machine)
          continue
        case 'staged':
          if (now - rebootedAt < this.#timings.shutdownMs) break
          await this.#reboot(one, machine)
          rebootedAt = performance.now()
          break
        case 'good':
          if (await this.#isSettled(nodeId))
            return this.#report(`${name} runs image ${version} and is healthy.`)
          this.#report(`${name} runs image ${version}. Waiting for k3s to be ready.`)
          break
        case 'trial':
          this.#report(`${name} runs image ${version}. Waiting for its health check.`)
          break
        case undefined:
          this.#report(
            rebootedAt > 0 ? `${name} is rebooting.` : `${name} is not responding. Waiting for it.`,
          )
      }
      await this.#session.sleep(this.#timings.nodePollMs)
    }
  }

  /** Uploads the image, over the LAN if possible. The host key is known by now, from a login over the overlay. */
  async #install(one: MemberItem, machine: LegacyMachine): Promise<void> {
    const { name } = one
    this.#report(`Uploading image ${this.#image.manifest.version} to ${name}.`)
    await this.#transferLeadership(one, machine)
    let reported = 0
    const onProgress = (share: number): void => {
      const percent = Math.floor(share * 4) * 25
      if (percent > reported) this.#report(`Uploaded ${percent} % to ${name}.`)
      reported = percent
    }
    for (const address of lanAddressesOf(one)) {
      const direct = this.#machineOf(one, address)
      if (await direct.isReachable()) return direct.install(this.#image, Number.POSITIVE_INFINITY, onProgress)
    }
    const rate = `${overlayBytesPerSecond / 1_024 ** 2} MiB/s`
    this.#report(
      `SSH reaches ${name} only over the overlay, which etcd shares: the upload is limited to ${rate}.`,
    )
    await machine.install(this.#image, overlayBytesPerSecond, onProgress)
  }

  /** Moves etcd leadership away from a server, if possible to one that is upgraded already. */
  async #transferLeadership({ name, nodeId, role }: MemberItem, machine: LegacyMachine): Promise<void> {
    if (role !== 'control-plane') return
    const successors = (await this.#pollCluster()).machines
      .filter((one) => one.role === 'control-plane' && one.nodeId !== nodeId && isReady(one))
      .toSorted((a, b) => b.level - a.level)
    const fault = await machine.transferLeadership(successors.map(({ address4 }) => address4))
    if (fault !== '') this.#report(`Could not move etcd leadership away from ${name}: ${fault}.`)
  }

  /** The state of the image on a node; undefined if the node is offline or rebooting. */
  async #pollNode(machine: LegacyMachine, id: NodeId, isExpected: boolean): Promise<ImageState | undefined> {
    const { machines } = await this.#pollCluster()
    const member = machines.find(({ nodeId }) => nodeId === id)
    if (member?.liveness !== 'alive') return undefined
    // A node announces a higher level only after its image has passed the health check.
    if (member.level > 1) return { kind: 'good' }
    try {
      return await machine.imageState(this.#image.manifest.imageId)
    } catch (error) {
      const isSsh = error instanceof MusterError && error.code === 'ERR_SSH'
      if (!isSsh || this.#session.signal.aborted) throw error
      if (isExpected) return undefined
      throw new MusterError(
        'ERR_OLDER_SSH',
        { name: member.name, detail: String(error.details['detail']) },
        { cause: error },
      )
    }
  }

  async #isSettled(id: NodeId): Promise<boolean> {
    const { machines } = await this.#pollCluster()
    const member = machines.find(({ nodeId }) => nodeId === id)
    return member?.liveness === 'alive' && settledPhases.includes(member.phase)
  }

  /** Reboots a node as soon as the cluster can spare it. */
  async #reboot(one: MemberItem, machine: LegacyMachine): Promise<void> {
    const { name } = one
    let isDrained = false
    let isRebooting = false
    try {
      for (;;) {
        let wait = await this.#rebootBlocker(one)
        if (wait === undefined && !isDrained) {
          await this.#drain(one)
          isDrained = true
          continue
        }
        if (wait === undefined) await this.#transferLeadership(one, machine)
        wait ??= await machine.reboot(this.#image)
        if (wait === undefined) break
        this.#report(`${name} is next to reboot, but must wait: ${wait}.`)
        await this.#session.sleep(this.#timings.nodePollMs)
      }
      isRebooting = true
    } finally {
      if (isDrained && !isRebooting) await machine.uncordon(name)
    }
  }

  /** Why a node must not reboot now; undefined if it may. */
  async #rebootBlocker({ nodeId, role }: MemberItem): Promise<string | undefined> {
    const { pace, without } = this.#upgrade.change
    if (pace.window !== null && !isOpen(pace.window, Date.now() / 1_000))
      return `the maintenance window opens ${nextOpeningText(pace.window, Date.now() / 1_000)}`
    const { machines, isActive } = await this.#pollCluster()
    if (!isActive) return 'the cluster is not active'
    const servers = machines.filter((one) => one.role === 'control-plane')
    if (role === 'control-plane') {
      const notReady = servers
        .filter((one) => one.nodeId !== nodeId && !isReady(one))
        .map((one) => one.nodeId)
      const awaited = awaitedServers(servers.length, notReady, without)
      const names = servers.filter((one) => awaited.includes(one.nodeId)).map(({ name }) => name)
      if (names.length > 0)
        return `${listed(names)} ${are(names.length)} not ready, and etcd would lose quorum`
    }
    const checker = servers.find(isReady)
    if (pace.check === '' || checker === undefined) return undefined
    const fault = await this.#machineOf(checker).check(pace.check)
    return fault === undefined ? undefined : `the check on ${checker.name} fails: ${fault}`
  }

  /** Drains a node as far as possible. That needs a server, preferably the node itself. */
  async #drain({ name, nodeId }: MemberItem): Promise<void> {
    const { machines } = await this.#pollCluster()
    const servers = machines.filter((one) => one.role === 'control-plane' && one.liveness === 'alive')
    const server = servers.find((one) => one.nodeId === nodeId) ?? servers[0]
    if (server === undefined) return
    this.#report(`Draining ${name}.`)
    const fault = await this.#machineOf(server).drain(name, drainSeconds)
    if (fault !== '') this.#report(`Could not drain ${name}: ${fault}.`)
  }

  #machineOf({ name, nodeId, address4 }: MemberItem, lanAddress?: string): LegacyMachine {
    const destination = routeToNode(
      this.#session.destination,
      this.#upgrade,
      { name, nodeId, address: address4 },
      lanAddress,
    )
    return new LegacyMachine(destination, this.#session.signal)
  }

  /** The cluster as the agent reports it. Retries while the agent is briefly unreachable. */
  async #pollCluster(): Promise<View> {
    const answeredBy = performance.now() + this.#timings.settleMs
    for (;;) {
      try {
        const { plan } = await this.#session.call('GET /v1/status')
        const { items } = await this.#session.call('GET /v1/members')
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
        await this.#session.sleep(this.#timings.clusterPollMs)
      }
    }
  }

  #report(message: string): void {
    if (message !== this.#lastMessage) this.#session.emit({ type: 'legacy-upgrade', message })
    this.#lastMessage = message
  }
}

function isReady({ liveness, phase }: MemberItem): boolean {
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
  const detail = 'Every node runs the new muster, but the cluster has not switched to the new protocol level.'
  return new MusterError('ERR_NOT_READY', { detail })
}

function halted(name: string, detail: string): MusterError {
  return new MusterError('ERR_OLDER_HALTED', { name, detail: detail.replace(/\.$/, '') })
}
