import type { Duplex } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { callRoute } from '../../api/call.ts'
import type { MemberItem } from '../../api/resources.ts'
import type { CallRoute, ResponseOf } from '../../api/routes.ts'
import type { SiteResource } from '../../api/site-resources.ts'
import type { OperatorClient, OperatorSession } from '../../components/connect.ts'
import { KeyRefused } from '../../components/connect.ts'
import type { TunnelTarget } from '../../core/model/connect.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { shortId } from '../../core/model/ids.ts'
import { errorText, MusterError } from '../../errors/index.ts'

/** Nodes that are tried at once as the first contact. */
const candidatesMax = 4

/** How long the other candidates may take, once a node without a plan has answered. */
const planWaitMs = 3_000

const callTimeoutMs = 20_000

const aliveTries = 3
const retryPauseMs = 1_000

const dhtTexts = {
  searching: 'searching the public DHT',
  nothing: 'the public DHT has no address of this network',
  unreachable: 'no server of the public DHT responds',
  found: '',
} as const

export interface RemoteSiteInit {
  /** Multiaddrs of nodes that can be dialled. */
  readonly peers: readonly string[]
  /** Multiaddrs at which nodes once were. Tried if neither the LAN nor a relay names one. */
  readonly remembered?: readonly string[]
  /** If set, only this node is believed about who the others are. */
  readonly pinned: NodeId | undefined
  /** Nodes that are known to be banned, whatever they say. */
  readonly banned?: readonly NodeId[] | undefined
  /** Whether a cluster with these nodes is the one to talk to. By default, any with the token is. */
  readonly isWanted?: ((clusterId: string, nodeIds: readonly NodeId[]) => boolean) | undefined
}

/** The cluster of the node that has responded. */
export interface ClusterReport {
  readonly id: string
  /** The node knows of a second one. */
  readonly isForked: boolean
}

/** A site as `muster connect` sees it: one node names the others, and each is reached by a session of its own. */
export class RemoteSite {
  readonly #client: OperatorClient
  readonly #init: RemoteSiteInit
  #entry: OperatorSession | undefined
  #nodes: readonly MemberItem[] = []
  /** Also those that have said so themselves. Relays go on listing them. */
  readonly #banned: Set<NodeId>
  /** Nodes of a cluster that is not wanted, with its id. */
  readonly #foreign = new Map<NodeId, string>()
  #cluster: ClusterReport | undefined
  /** The server that answered last. */
  #server: NodeId | undefined

  constructor(client: OperatorClient, init: RemoteSiteInit) {
    this.#client = client
    this.#init = init
    this.#banned = new Set(init.banned)
  }

  get nodes(): readonly MemberItem[] {
    return this.#nodes
  }

  /** Undefined without `isWanted`, and if that node is in no cluster. */
  get cluster(): ClusterReport | undefined {
    return this.#cluster
  }

  /** The id of an unwanted cluster that has responded. */
  get otherCluster(): string | undefined {
    return this.#foreign.values().next().value
  }

  /** Asks those nodes again: they may have joined this cluster, or be wanted now. */
  forgetOthers(): void {
    this.#foreign.clear()
  }

  /** Finds a node if none is connected, and reads the list of nodes. Returns that node. Rejects with `KeyRefused`, or with what was tried. */
  async refresh(): Promise<NodeId> {
    const entry = this.#entry?.connection.status === 'open' ? this.#entry : await this.#enter()
    if (entry.node !== this.#init.pinned && (await this.#isBanned(entry))) {
      this.#banned.add(entry.node)
      this.#entry = undefined
      return this.refresh()
    }
    const { items } = await callThrough(await this.#client.openTunnel(entry, 'agent'), 'GET /v1/members')
    const { isWanted } = this.#init
    const cluster = isWanted && (await this.#clusterOf(entry))
    const ids = items.flatMap(({ nodeId, role }) => (role === '' ? [] : nodeId))
    if (cluster && !isWanted(cluster.id, ids)) {
      this.#foreign.set(entry.node, cluster.id)
      this.#entry = undefined
      this.#nodes = this.#nodes.filter(({ nodeId }) => !this.#foreign.has(nodeId))
      return this.refresh()
    }
    for (const id of ids) this.#foreign.delete(id)
    this.#entry = entry
    this.#nodes = items.filter(({ nodeId }) => !this.#init.banned?.includes(nodeId))
    this.#cluster = cluster
    return entry.node
  }

  /** The cluster of any node that `refresh` has listed. */
  async clusterOf(node: MemberItem): Promise<ClusterReport | undefined> {
    return this.#clusterOf(await this.#sessionWith(node))
  }

  async #clusterOf(session: OperatorSession): Promise<ClusterReport | undefined> {
    const { plan, conditions } = await callThrough(
      await this.#client.openTunnel(session, 'agent'),
      'GET /v1/status',
    )
    const isForked = conditions.some(({ type, reason }) => type === 'NoFork' && reason === 'TwoClusters')
    return plan === null ? undefined : { id: plan.clusterId, isForked }
  }

  /** Opens a target on the node with this name or id; before there is a plan, with this hostname. */
  async open(target: TunnelTarget, name: string): Promise<Duplex> {
    const node = this.find(name) ?? (await this.refresh().then(() => this.find(name)))
    if (node !== undefined) return this.#openOn(node, target)
    throw new Error(`the site has no such node, only ${this.#nodes.map(nameOf).toSorted().join(', ')}`)
  }

  /** Opens a target on any server. */
  async openOnServer(target: TunnelTarget): Promise<Duplex> {
    const rank = ({ nodeId, liveness }: MemberItem): number =>
      Number(liveness !== 'alive') * 2 + Number(nodeId !== this.#server)
    const servers = this.#nodes.filter(isServer)
    const failures: string[] = []
    for (const server of servers.toSorted((a, b) => rank(a) - rank(b))) {
      try {
        const stream = await this.#openOn(server, target)
        this.#server = server.nodeId
        return stream
      } catch (error) {
        failures.push(`${nameOf(server)}: ${errorText(error)}`)
      }
    }
    throw new Error(failures.join('; ') || 'the site has no server yet')
  }

  /** The admin kubeconfig, as a server has it. */
  async kubeconfig(): Promise<string> {
    return (await callThrough(await this.openOnServer('agent'), 'GET /v1/kubeconfig')).kubeconfig
  }

  /** The whole site, as the node of the last `refresh` sees it. If the members refuse that node, as one of them does. */
  async survey(): Promise<SiteResource> {
    const ask = async (session: OperatorSession): Promise<SiteResource> =>
      callThrough(await this.#client.openTunnel(session, 'agent'), 'GET /v1/site')
    const site = await ask(this.#entry ?? (await this.#enter()))
    const refusing = site.nodes.find(({ role, knowledge }) => role !== '' && knowledge === 'refused')
    const member = this.#init.pinned === undefined && refusing && this.find(refusing.nodeId)
    if (!member) return site
    return this.#sessionWith(member)
      .then((session) => ask((this.#entry = session)))
      .catch(() => site)
  }

  /** Ends the session with a node that has fallen silent, which its pings would do only much later. */
  hangUp(id: NodeId): void {
    if (this.#entry?.node === id) this.#entry = undefined
    this.#client.hangUp(id)
  }

  /** Has this node name the others. Without one, the next `refresh` chooses again. */
  enterAt(session: OperatorSession | undefined): void {
    this.#entry = session
  }

  find(name: string): MemberItem | undefined {
    return (
      this.#nodes.find((node) => node.name === name) ??
      this.#nodes.find(({ nodeId }) =>
        [nodeId, shortId(nodeId)].some((id) => id.toLowerCase() === name.toLowerCase()),
      ) ??
      this.#nodes.find((node) => nameOf(node) === name)
    )
  }

  async #openOn(node: MemberItem, target: TunnelTarget): Promise<Duplex> {
    return this.#client.openTunnel(await this.#sessionWith(node), target)
  }

  /** After a relay's restart, nodes return to it one by one. So a node that is alive gets several tries. */
  async #sessionWith({ nodeId: id, endpoints, liveness }: MemberItem): Promise<OperatorSession> {
    for (let tries = liveness === 'alive' ? aliveTries : 1; ; tries--) {
      try {
        return await this.#client.sessionWith({ id, endpoints })
      } catch (error) {
        if (tries === 1 || error instanceof KeyRefused) throw error
        await sleep(retryPauseMs)
      }
    }
  }

  async #isBanned(session: OperatorSession): Promise<boolean> {
    const { items } = await callThrough(await this.#client.openTunnel(session, 'agent'), 'GET /v1/conditions')
    return items.some(({ type, reason }) => type === 'AccessGranted' && reason === 'Banned')
  }

  async #enter(): Promise<OperatorSession> {
    const { peers, pinned, remembered = [] } = this.#init
    const client = this.#client
    const present = client.present.filter((id) => !this.#foreign.has(id))
    const hints = [...client.found, ...(present.length === 0 ? remembered : [])]
    const known = this.#nodes.filter(({ role }) => role !== '').map(({ nodeId }) => nodeId)
    // Once the cluster's nodes are known, no other holder of the token can take their place.
    const trusted = pinned === undefined ? known : [pinned, ...known]
    const ids = (trusted.length > 0 ? trusted : present).filter((id) => !this.#banned.has(id))
    const endpointsOf = (id: NodeId): readonly string[] =>
      this.#nodes.find(({ nodeId }) => nodeId === id)?.endpoints ?? []
    const attempts = [
      ...[...peers, ...sample(hints, candidatesMax)].map((endpoint) => client.sessionAt(endpoint)),
      ...sample(ids, candidatesMax).map((id) => client.sessionWith({ id, endpoints: endpointsOf(id) })),
    ].map(async (attempt) => {
      const session = await attempt
      if (this.#banned.has(session.node)) throw new Error(bannedText(session.node))
      if (this.#foreign.has(session.node)) throw new Error(foreignText(this.#foreign.get(session.node)!))
      if (trusted.length === 0 || trusted.includes(session.node)) return session
      throw new Error(`node ${shortId(session.node)} answered, which is not the expected one`)
    })
    try {
      return await preferringPlan(attempts)
    } catch (error) {
      const failures = (error as AggregateError).errors as unknown[]
      const relays = client.relays.map(({ name, state, error }) =>
        state === 'connected' && client.present.length > 0
          ? ''
          : `relay ${name}: ${error || (state === 'connected' ? 'no node is connected to it' : state)}`,
      )
      const tried = [
        ...new Set([
          client.present.length === 0 ? 'no node answers on the local network' : '',
          dhtTexts[client.publicDht?.kind ?? 'found'],
          ...relays,
          ...failures.map(errorText),
          ...[...this.#banned].map(bannedText),
          ...[...this.#foreign.values()].map(foreignText),
        ]),
      ].filter(Boolean)
      throw failures.find((each) => each instanceof KeyRefused) ?? new Error(tried.join('; '))
    }
  }
}

function foreignText(clusterId: string): string {
  return `another cluster with this token responds (${clusterId.slice(0, 8)}): if the site was reinstalled, run \`muster site forget-cluster\``
}

function bannedText(id: NodeId): string {
  return `node ${shortId(id)} is banned`
}

/** Node's HTTP client expects this method of a socket. The session's pings detect a dead node. */
export function asSocket(tunnel: Duplex): Duplex {
  return Object.assign(tunnel, { setTimeout: () => tunnel })
}

/** Whether a node serves the Kubernetes API. */
export function isServer({ role, witness }: MemberItem): boolean {
  return role === 'control-plane' && witness !== true
}

export async function callThrough<
  R extends
    | `GET /v1/${'members' | 'conditions' | 'kubeconfig' | 'status' | 'site' | 'bootstrap'}`
    | 'POST /v1/bootstrap',
>(tunnel: Duplex, route: R): Promise<ResponseOf<R>> {
  const socket = asSocket(tunnel)
  const signal = AbortSignal.timeout(callTimeoutMs)
  try {
    return (await callRoute<CallRoute>({ path: 'a node', connect: async () => socket }, route, undefined, {
      signal,
    })) as ResponseOf<R>
  } catch (error) {
    throw error instanceof MusterError ? new Error('its agent does not respond', { cause: error }) : error
  }
}

export function nameOf({ name, hostname }: MemberItem): string {
  return name || hostname
}

/** A node without a plan may be a pending one, which knows nothing of the cluster, and may trust a removed key. */
async function preferringPlan(attempts: readonly Promise<OperatorSession>[]): Promise<OperatorSession> {
  const any = await Promise.any(attempts)
  if (any.hasPlan) return any
  const withPlan = attempts.map(async (attempt) =>
    (await attempt).hasPlan ? attempt : Promise.reject(new Error('no plan')),
  )
  const late = new Promise<OperatorSession>((resolve) => setTimeout(resolve, planWaitMs, any).unref())
  return Promise.race([Promise.any(withPlan).catch(() => any), late])
}

function sample<Item>(items: readonly Item[], count: number): readonly Item[] {
  const shuffled = items.map((item) => ({ item, order: Math.random() })).toSorted((a, b) => a.order - b.order)
  return shuffled.slice(0, count).map(({ item }) => item)
}
