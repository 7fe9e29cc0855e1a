import type { BootstrapResource, StatusResource } from '../../api/resources.ts'
import type { SiteNode, SiteResource } from '../../api/site-resources.ts'
import type { OperatorClient } from '../../components/connect.ts'
import { KeyRefused } from '../../components/connect.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { shortId } from '../../core/model/ids.ts'
import type { ErasableDisk, InstallerStatus } from '../../core/model/installer.ts'
import { erasableText } from '../../core/model/installer.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { realTime, type Time } from '../../system/time.ts'
import { printable } from '../review.ts'
import { callThrough } from './remote-site.ts'
import type { SiteLink, SiteSocket } from './site-socket.ts'

/** Installed machines outside the cluster that are asked why, in one poll. */
const outsidersMax = 32

/** A slow machine misses polls while it writes its disk. */
const busyMs = 30_000

/** How long all machines get to answer a search, and the pause between two polls for the slow ones. */
const answerMs = 2_000

/** A reboot that takes longer gets a hint. */
const rebootMs = 300_000

/** A machine, anywhere between its install media and the cluster. */
export interface MachineItem {
  /** Its node id. A live system has a temporary one. */
  readonly id: NodeId
  /** Its name in the cluster, or else its hostname. */
  readonly name: string
  readonly hostname: string
  /** Empty if it is unknown. */
  readonly address: string
  readonly state: InstallerStatus['state'] | 'rebooting' | 'joining' | 'ready' | 'offline'
  readonly message: string
  readonly erasable: readonly ErasableDisk[]
}

export interface MachineSurvey {
  readonly items: readonly MachineItem[]
  /** Whether the Kubernetes API of a server is ready. */
  readonly hasApi: boolean
  /** What was tried, if no node has responded. */
  readonly tried: string
}

interface Sighting {
  readonly item: MachineItem
  readonly client: OperatorClient
  readonly at: number
}

/** Follows the machines of a site. The hostname links a live system to the node that it becomes. */
export class MachineWatch {
  readonly #socket: Pick<SiteSocket, 'links' | 'refresh'>
  readonly #installers = new Map<NodeId, Sighting>()
  #nodes: readonly MachineItem[] = []

  constructor(socket: Pick<SiteSocket, 'links' | 'refresh'>) {
    this.#socket = socket
  }

  /** Throws ERR_OPERATOR_KEY and ERR_SITE_TOKEN. */
  async poll(): Promise<MachineSurvey> {
    const [live, cluster] = await Promise.all([this.pollInstallers(), this.#pollNodes()])
    const silent: MachineItem[] = []
    for (const [id, { item, at }] of this.#installers) {
      if (live.some((each) => each.id === id)) continue
      const isBack =
        this.#nodes.some(({ hostname, state }) => hostname === item.name && state !== 'offline') ||
        live.some(({ address, state }) => address !== '' && address === item.address && state !== 'starting')
      // Install media that stays attached starts briefly at each boot, under another name.
      if (isBack || item.state === 'starting') this.#installers.delete(id)
      else silent.push(afterSilence(item, performance.now() - at))
    }
    return { ...cluster, items: [...live, ...silent, ...this.#nodes] }
  }

  /** Polls until a machine has responded, and every one that the search has heard; or until even a busy one would have. */
  async search(signal: AbortSignal, time: Time = realTime): Promise<MachineSurvey> {
    await this.#socket.links()
    const giveUpAt = time.now() + busyMs
    await Promise.all([this.poll(), time.sleep(answerMs, signal)])
    for (; ; await time.sleep(answerMs, signal)) {
      signal.throwIfAborted()
      const survey = await this.poll()
      const heard = (await this.#socket.links()).flatMap(({ client }) => [
        ...client.installers,
        ...client.present,
      ])
      const listed = new Set(survey.items.map(({ id }) => id))
      if ((listed.size > 0 && heard.every((id) => listed.has(id))) || time.now() >= giveUpAt) return survey
    }
  }

  /** The live systems that respond. */
  async pollInstallers(): Promise<readonly MachineItem[]> {
    const asked = (await this.#socket.links()).flatMap(({ client }) =>
      client.installers.map(async (id) => {
        const status = await client
          .askInstaller(id)
          .catch((error: unknown) => (error instanceof KeyRefused ? refusing(id) : undefined))
        if (status === undefined) return []
        const item = installerItem(id, client.lanAddress(id), status)
        this.#installers.set(id, { item, client, at: performance.now() })
        return [item]
      }),
    )
    return (await Promise.all(asked)).flat()
  }

  /** Signs that this machine may erase this disk. Throws ERR_ERASE. */
  async erase({ id, name }: MachineItem, disk: ErasableDisk): Promise<void> {
    try {
      const client = this.#installers.get(id)?.client
      if (client === undefined) throw new Error('it has rebooted')
      await client.askInstaller(id, disk.id)
    } catch (error) {
      throw new MusterError('ERR_ERASE', { name, detail: printable(messageOf(error)) }, { cause: error })
    }
  }

  /** Asks each installed machine that responds whether it may bootstrap a cluster, or lets it. */
  async askAboutBootstrap(method: 'GET' | 'POST'): Promise<readonly BootstrapResource[]> {
    const { client, site } = await this.#socket.refresh()
    const ids = new Set([...client.present, ...site.nodes.map(({ nodeId }) => nodeId)])
    const asked = [...ids].map(async (id) => {
      const endpoints = site.find(id)?.endpoints ?? []
      const session = await client.sessionWith({ id, endpoints }).catch(() => undefined)
      return session
        ? [await callThrough(await client.openTunnel(session, 'agent'), `${method} /v1/bootstrap`)]
        : []
    })
    return (await Promise.all(asked)).flat()
  }

  async #pollNodes(): Promise<Omit<MachineSurvey, 'items'>> {
    try {
      const link = await this.#socket.refresh()
      const site = await link.site.survey()
      const outsiders = (await askOutsiders(link, site)).map(({ nodeId: id, hostname, waiting, note }) => ({
        id,
        name: hostname,
        hostname,
        address: link.client.lanAddress(id),
        state: 'joining' as const,
        message: waiting[0]?.message ?? note,
        erasable: [],
      }))
      this.#nodes = [...site.nodes.map(nodeItem), ...outsiders]
      const hasApi = site.nodes.some(
        (node) => node.role === 'control-plane' && !node.witness && isReady(node),
      )
      return { hasApi, tried: '' }
    } catch (error) {
      if (error instanceof MusterError) throw error
      this.#nodes = this.#nodes.map((node) => ({ ...node, state: 'offline', message: 'not responding' }))
      return { hasApi: false, tried: messageOf(error) }
    }
  }
}

/** Nodes that the responding one does not list, such as pending ones. If it is pending itself, the next poll asks a member. */
async function askOutsiders(
  { client, site }: SiteLink,
  { nodes, plan }: SiteResource,
): Promise<readonly StatusResource[]> {
  const ids = client.present.filter((id) => !nodes.some(({ nodeId }) => nodeId === id))
  const asked = ids.slice(0, outsidersMax).map(async (id) => {
    const session = await client.sessionWith({ id, endpoints: [] })
    const status = await callThrough(await client.openTunnel(session, 'agent'), 'GET /v1/status')
    if (plan === null && status.plan !== null) site.enterAt(session)
    return status
  })
  return (await Promise.allSettled(asked)).flatMap((each) =>
    each.status === 'fulfilled' ? [each.value] : [],
  )
}

function isReady({ health }: SiteNode): boolean {
  return health === 'ready' || health === 'degraded'
}

function nodeItem(node: SiteNode): MachineItem {
  const { nodeId: id, name, hostname, addresses, liveness, health, summary } = node
  const state = isReady(node)
    ? 'ready'
    : liveness === 'alive' || liveness === 'suspect'
      ? 'joining'
      : 'offline'
  const isBlocked = node.knowledge === 'current' && node.report?.waiting[0]?.for === 'operator'
  const remedy = isBlocked ? node.report?.problems.find(({ message }) => message === summary)?.hint : ''
  const message =
    health === 'ready' ? (node.witness ? 'witness' : node.role) : `${summary} ${remedy ?? ''}`.trim()
  return { id, name, hostname, address: addresses[0] ?? '', state, message, erasable: [] }
}

function installerItem(id: NodeId, address: string, status: InstallerStatus): MachineItem {
  const name = printable(status.hostname)
  const erasable = status.erasable.map((disk) => ({
    id: disk.id,
    path: printable(disk.path),
    hardware: printable(disk.hardware),
    content: printable(disk.content),
  }))
  const message =
    erasable.length === 0
      ? printable(status.message)
      : `${printable(status.message)} ${erasable.map(erasableText).join('; ')}. To erase and install: \`muster install confirm ${name}\``
  return { id, name, hostname: name, address, state: status.state, message, erasable }
}

function refusing(id: NodeId): InstallerStatus {
  const message = 'see its screen: a live system accepts only the operator key that its token names'
  return { hostname: shortId(id), state: 'starting', message, erasable: [] }
}

function afterSilence(item: MachineItem, silentMs: number): MachineItem {
  if (item.state !== 'installed' && silentMs < busyMs) return item
  if (item.state === 'stopped') return { ...item, state: 'offline', message: 'not responding', erasable: [] }
  if (silentMs < rebootMs)
    return { ...item, state: 'rebooting', message: 'waiting for it to boot from its disk' }
  const message = `not back yet: see its screen, and remove the install media. Its last report: ${item.message}`
  return { ...item, state: 'offline', message }
}
