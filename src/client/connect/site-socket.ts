import type { Duplex } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RemoteSocket } from '../../api/call.ts'
import type { MemberItem } from '../../api/resources.ts'
import type { OperatorClient } from '../../components/connect.ts'
import { KeyRefused, openOperatorClient, TokenRefused } from '../../components/connect.ts'
import type { OperatorKey } from '../../components/keys.ts'
import { tokenOf } from '../../components/keys.ts'
import { readConfig } from '../../config/index.ts'
import { type NodeId, shortId } from '../../core/model/ids.ts'
import { splitRelays, uniqueRelays } from '../../core/model/relay.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import { messageOf, MusterError, usage } from '../../errors/index.ts'
import type { Environment } from '../../system/proxy.ts'
import { hasCluster, isOwnCluster, rememberCluster } from '../folder/cluster.ts'
import type { SiteFolder } from '../folder/site-folder.ts'
import { noteRotated, tokensOf, usableConfig } from '../folder/tokens.ts'
import { printable } from '../review.ts'
import { asSocket, isServer, nameOf, RemoteSite } from './remote-site.ts'

export { ignoreStreamFaults } from '../../components/connect.ts'

/** How long a command searches for the site. A lookup in the public DHT takes longer. */
const [searchMs, dhtSearchMs] = [15_000, 60_000]
const retryPauseMs = 500

/** The first to answer may be a pending node, which knows only the key in its token. */
const refusalsMax = 3

/** How long the LAN and the relays get for their first answer, before addresses that may be dead are dialled. */
const [firstAnswerMs, firstAnswerPollMs] = [1_000, 20]

export interface SiteSocketInit {
  readonly folder: SiteFolder
  readonly key: () => Promise<OperatorKey>
  /** Name or id of the node to talk to. By default it is a server. */
  readonly node: string | undefined
  /** Names or ids of nodes that are chosen only if no other responds. */
  readonly avoided?: readonly string[]
  /** If the folder's cluster is not found, or a node is named, another one with the token will do. */
  readonly takesOtherCluster: boolean
  /** The command sends secrets or signs. Any holder of the token can claim to be a node, so it takes only known ones. */
  readonly needsKnownNode: boolean
  readonly print: (line: string) => void
  readonly environment: Environment
}

/** The site under one token. */
export interface SiteLink {
  readonly client: OperatorClient
  readonly site: RemoteSite
}

/** The agent's API of a site that is known only by its folder. All requests go to one node, for as long as it responds. */
export class SiteSocket implements RemoteSocket {
  /** Of the site. */
  readonly name: string
  readonly path: string
  readonly #init: SiteSocketInit
  readonly #links = new Map<string, Promise<SiteLink>>()
  readonly #closing = new AbortController()
  /** The node that has listed the others. */
  readonly #entries = new Map<SiteLink, NodeId>()
  /** The members that a known node has listed. A read-only folder cannot remember them. */
  #vouched: readonly NodeId[] = []
  #key: Promise<OperatorKey> | undefined
  #refusals = 0
  #wantsAny = false
  #hasWarned = false
  #current: SiteLink | undefined
  /** The node that fell silent last. The others may not know that yet. */
  #silent: NodeId | undefined
  #chosen: Promise<{ readonly site: RemoteSite; readonly node: NodeId }> | undefined

  constructor(init: SiteSocketInit) {
    this.#init = init
    this.name = init.folder.settings().name
    this.path = init.node ?? `site ${this.name}`
  }

  /** Throws ERR_SITE_NOT_FOUND if the site has never responded, and ERR_OPERATOR_KEY. */
  async connect(signal?: AbortSignal): Promise<Duplex> {
    const open = async (): Promise<Duplex> => {
      const chosen = (this.#chosen ??= this.#chooseKnown())
      try {
        const { site, node } = await chosen
        return asSocket(await site.open('agent', node))
      } catch (error) {
        if (this.#chosen === chosen) this.#chosen = undefined
        throw error
      }
    }
    return unlessAborted(this.#chosen === undefined ? open() : open().catch(open), signal)
  }

  abandon(): void {
    const hangUp = ({ site, node }: { readonly site: RemoteSite; readonly node: NodeId }): void =>
      site.hangUp((this.#silent = node))
    this.#chosen?.then(hangUp).catch(() => undefined)
    this.#chosen = undefined
  }

  /** The servers that this computer reaches without a relay, each with an address that it reaches. */
  async servers(): Promise<readonly { readonly name: string; readonly address: string }[]> {
    const { client, site } = await this.search()
    const servers = site.nodes.filter(isLiveServer).map(async (node) => {
      const address = await client.directAddress({ id: node.nodeId, endpoints: node.endpoints })
      return address === undefined ? [] : [{ name: nameOf(node), address }]
    })
    return (await Promise.all(servers)).flat().toSorted((a, b) => a.name.localeCompare(b.name))
  }

  /** One for each token that the site may have. They are read each time, since this command may rotate the token. */
  async links(): Promise<readonly SiteLink[]> {
    const tokens = await tokensOf(this.#init.folder)
    const key = await (this.#key ??= this.#init.key())
    this.#closing.signal.throwIfAborted()
    for (const token of tokens) if (!this.#links.has(token)) this.#links.set(token, this.#open(token, key))
    return Promise.all(this.#links.values())
  }

  /** Tries once to reach a node. Rejects with a `MusterError` if a retry is of no use, and otherwise with what was tried. */
  async refresh(): Promise<SiteLink> {
    const attempts = (await this.links()).map((link) => this.#enter(link))
    this.#current = await Promise.any(attempts).catch(async ({ errors }: AggregateError) => {
      const failure: unknown = errors.find((each) => !(each instanceof TokenRefused))
      if (failure === undefined) {
        await noteRotated(this.#init.folder, true)
        throw new MusterError('ERR_SITE_TOKEN', { path: this.#init.folder.path('config') })
      }
      if (failure instanceof KeyRefused && ++this.#refusals >= refusalsMax)
        throw new MusterError('ERR_OPERATOR_KEY', { detail: 'it is not an operator key of this cluster' })
      throw new Error(printable(messageOf(failure)), { cause: failure })
    })
    this.#refusals = 0
    await noteRotated(this.#init.folder, false)
    const members = this.#current.site.nodes.filter(({ role }) => role !== '')
    const known = members.map(({ name, nodeId, role, endpoints }) => ({
      name,
      nodeId,
      role,
      addresses: endpoints.flatMap((each) => multiaddrHost(each) ?? []),
    }))
    const { folder, print } = this.#init
    const { cluster } = this.#current.site
    const isKnown = hasCluster(folder)
    if ((cluster?.isForked || (cluster && this.#current.site.otherCluster)) && !this.#hasWarned) {
      this.#hasWarned = true
      const which = isKnown
        ? `This folder stays with its own, and \`muster heal\` folds the other one in.`
        : 'See `muster why`.'
      print(`warning: two clusters have this site's token. ${which}`)
    }
    if (
      cluster === undefined ||
      this.#wantsAny ||
      !this.#isKnown(this.#entries.get(this.#current)) ||
      (cluster.isForked && !isKnown)
    )
      return this.#current
    await rememberCluster(folder, cluster.id, print)
    if (known.length > 0) await folder.rememberNodes(known)
    return this.#current
  }

  /** Lets a known node list the others, if one responds. That is how the folder learns of new nodes and of bans. */
  async #enter(link: SiteLink): Promise<SiteLink> {
    const { client, site } = link
    let entry = await site.refresh()
    if (site.cluster !== undefined && !this.#isKnown(entry)) {
      const known = site.nodes.filter(({ nodeId, liveness }) => this.#isKnown(nodeId) && liveness === 'alive')
      const sessions = known.map(({ nodeId: id, endpoints }) => client.sessionWith({ id, endpoints }))
      const session = await Promise.any(sessions).catch(() => undefined)
      if (session !== undefined) {
        site.enterAt(session)
        entry = await site.refresh()
      }
    }
    this.#entries.set(link, entry)
    if (site.cluster !== undefined && this.#isKnown(entry))
      this.#vouched = site.nodes.flatMap(({ nodeId, role }) => (role === '' ? [] : nodeId))
    return link
  }

  /** Only the first contact rests on the token. */
  #isKnown(id: NodeId | undefined): boolean {
    const known = this.#init.folder.nodes().flatMap(({ nodeId }) => nodeId ?? [])
    return known.length === 0 || [...known, ...this.#vouched].includes(id ?? '')
  }

  /** Throws ERR_SITE_CLUSTER if only another cluster has responded. */
  async requireOwnCluster(): Promise<void> {
    const other = (await this.links()).map(({ site }) => site.otherCluster).find(Boolean)
    if (other === undefined) return
    const detail = printable(`only another cluster with its token responds (${other.slice(0, 8)})`)
    throw new MusterError('ERR_SITE_CLUSTER', { name: this.name, detail })
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.allSettled(this.#links.values().map(async (link) => (await link).client.stop()))
  }

  async #open(text: string, key: OperatorKey): Promise<SiteLink> {
    const { folder, environment } = this.#init
    const config = readConfig([usableConfig(folder)], 'agent').config!
    const { discovery, subnetwork } = config
    const token = tokenOf(text)
    const inToken = splitRelays(token.bootstrapPeers)
    const relays = uniqueRelays([...discovery.relays, ...inToken.relays])
    const dhtBootstrap = discovery.publicDht?.bootstrap
    const client = await openOperatorClient({ token, subnetwork, key, relays, dhtBootstrap, environment })
    for (let ms = 0; ms < firstAnswerMs && client.present.length === 0; ms += firstAnswerPollMs)
      await sleep(firstAnswerPollMs)
    const remembered = folder
      .nodes()
      .flatMap(({ addresses }) => addresses)
      .map((address) => `/ip${address.includes(':') ? 6 : 4}/${address}/tcp/${config.listen.port}`)
    const peers = [...new Set([...discovery.staticPeers, ...inToken.peers])]
    const isWanted = (id: string, nodes: readonly NodeId[]): boolean =>
      this.#wantsAny || isOwnCluster(folder, id, nodes)
    const { banned } = folder.local()
    return {
      client,
      site: new RemoteSite(client, { peers, remembered, banned, pinned: undefined, isWanted }),
    }
  }

  /** Retries `refresh` for a while. Throws ERR_SITE_NOT_FOUND. */
  async search(): Promise<SiteLink> {
    const usesDht = (await this.links()).some(({ client }) => client.publicDht !== undefined)
    const giveUpAt = performance.now() + (usesDht ? dhtSearchMs : searchMs)
    for (;;) {
      try {
        return await this.refresh()
      } catch (error) {
        const isLate = performance.now() >= giveUpAt
        // A site that has responded may be rebooting. Callers retry that, as for any agent.
        if (error instanceof MusterError || (isLate && this.#current !== undefined)) throw error
        if (isLate && this.#init.takesOtherCluster && !this.#wantsAny) {
          const others = (await this.links()).filter(({ site }) => site.otherCluster !== undefined)
          for (const { site } of others) site.forgetOthers()
          this.#wantsAny = others.length > 0
          if (this.#wantsAny) continue
        }
        if (isLate) await this.requireOwnCluster()
        if (isLate) throw new MusterError('ERR_SITE_NOT_FOUND', { path: this.path, detail: messageOf(error) })
      }
      await sleep(retryPauseMs, undefined, { signal: this.#closing.signal })
    }
  }

  /** Throws ERR_SITE_STRANGER. */
  async #chooseKnown(): Promise<{ readonly site: RemoteSite; readonly node: NodeId }> {
    const { needsKnownNode, takesOtherCluster } = this.#init
    const chosen = await this.#choose()
    if (!needsKnownNode || takesOtherCluster || this.#isKnown(chosen.node)) return chosen
    throw new MusterError('ERR_SITE_STRANGER', { name: this.name, node: shortId(chosen.node) })
  }

  /** Consecutive commands choose the same node, which matters for what is local to one, such as a netboot window. */
  async #choose(): Promise<{ readonly site: RemoteSite; readonly node: NodeId }> {
    const { site, client } = await this.search()
    if (!site.nodes.some(isServer)) {
      // A pending node may have answered before the members.
      await sleep(firstAnswerMs)
      site.enterAt(undefined)
      await this.search()
    }
    const { node: name } = this.#init
    if (name !== undefined) {
      const node = site.find(name)
      const isOutside = node?.role === '' && site.cluster !== undefined && !this.#init.takesOtherCluster
      const other = isOutside ? await site.clusterOf(node) : undefined
      if (other !== undefined && other.id !== site.cluster?.id)
        throw new MusterError('ERR_SITE_CLUSTER', {
          name: this.name,
          detail: `${name} is in another cluster`,
        })
      if (node !== undefined) return { site, node: node.nodeId }
      throw usage(`the site has no node ${name}, only ${site.nodes.map(nameOf).toSorted().join(', ')}`)
    }
    const rank = ({ nodeId, phase }: MemberItem): number =>
      2 * Number(nodeId === this.#silent) + Number(phase !== 'k3s-ready')
    const servers = site.nodes.filter(isLiveServer).toSorted((a, b) => rank(a) - rank(b))
    const avoided = (this.#init.avoided ?? []).map((each) => site.find(each))
    const workers =
      avoided.length === 0
        ? []
        : site.nodes.filter(({ role, liveness }) => role === 'worker' && liveness === 'alive')
    for (const { nodeId: id, endpoints } of [...servers, ...workers].filter(
      (each) => !avoided.includes(each),
    )) {
      if (await client.sessionWith({ id, endpoints }).catch(() => undefined)) return { site, node: id }
    }
    return { site, node: await site.refresh() }
  }
}

function isLiveServer(node: MemberItem): boolean {
  return isServer(node) && node.liveness === 'alive'
}

/** The work is shared, so an abort ends only this wait for it. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>()
  const abort = (): void => reject(signal?.reason)
  if (signal?.aborted === true) abort()
  signal?.addEventListener('abort', abort)
  work.then(resolve, reject)
  return promise.finally(() => signal?.removeEventListener('abort', abort))
}
