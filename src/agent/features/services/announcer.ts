import type { StatusResource } from '../../../api/resources.ts'
import { parseAddress } from '../../../core/addresses/ip.ts'
import { contains, parsePrefix } from '../../../core/addresses/prefix.ts'
import type {
  AddressPart,
  NamePublisher,
  NameState,
  ServicePorts,
} from '../../../core/model/service-ports.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import { errorText } from '../../../errors/index.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { type PodNode, podNodesOf } from './nodes.ts'
import { type Exposed, exposedBy, namesOf, priorityOf, urlsOf } from './offer.ts'
import type { ServiceWatch } from './watch.ts'

interface AnnouncerInit extends Uses<'glance' | 'self' | 'logger' | 'signal'> {
  readonly ports: Pick<ServicePorts, 'address' | 'openNames' | 'lanAddress'>
  readonly watch: Pick<ServiceWatch, 'known'>
  readonly nodeIpsFile: JsonCache<readonly string[]>
  /** Such as `shop.local`. Undefined: mDNS is off, also for Ingresses. */
  readonly siteName: string | undefined
  /** Whether the site has gone on without this node. */
  readonly isLeftBehind: () => boolean
}

const nodeIpsMax = 4_096

/** This node's part in holding the site's address, and in answering for its names. */
export class Announcer implements Controller {
  readonly name = 'site-address'
  readonly everyMs = 1_000
  readonly failure = { reason: 'SiteAddress' }
  readonly #init: AnnouncerInit
  /** Also earlier ones: a node that hangs, or was just removed, may still hold the address, and is no foreign device. */
  readonly #nodeIps = new Set<string>()
  #exposed: Exposed | undefined
  #part: AddressPart | undefined
  #publisher: NamePublisher | undefined
  #names: readonly NameState[] = []
  #namesFault: string | undefined

  constructor(init: AnnouncerInit) {
    this.#init = init
  }

  async load(): Promise<void> {
    for (const address of (await this.#init.nodeIpsFile.load()) ?? []) this.#nodeIps.add(address)
  }

  async reconcile(): Promise<void> {
    const { glance, self, watch, ports, siteName, isLeftBehind } = this.#init
    const nodes = podNodesOf(glance())
    const own = nodes.find(({ nodeId }) => nodeId === self)
    if (own === undefined || ((watch.known ?? ports.address) !== undefined && isLeftBehind())) {
      this.stop()
      return ports.address?.giveAway()
    }
    if (this.#nodeIps.size > nodeIpsMax) this.#nodeIps.clear()
    for (const address of nodes.flatMap(({ addresses }) => addresses)) this.#nodeIps.add(address)
    const { known } = watch
    const exposed = (this.#exposed = exposedBy(known, this.#nodeIps))
    const priority = priorityOf(known, exposed, own)
    await this.#hold(priority)
    if (siteName !== undefined && priority > 0)
      this.#namesFault = await this.#publish(namesOf(exposed, siteName), priority, nodes).then(
        () => undefined,
        errorText,
      )
  }

  /** The address stays: keepalived outlives the agent. */
  stop(): void {
    this.#publisher?.stop()
    this.#publisher = this.#exposed = this.#part = this.#namesFault = undefined
    this.#names = []
  }

  get report(): StatusResource['applications'] {
    if (this.#exposed === undefined) return undefined
    const { siteName = '', ports } = this.#init
    const taken = this.#names.flatMap(({ name, isTaken }) => (isTaken ? name : []))
    const name = taken.includes(siteName) || this.#namesFault !== undefined ? '' : siteName
    const isFixed = this.#part?.device !== undefined || this.#isElsewhere
    const address = isFixed
      ? ports.address!.address
      : this.#names.find(({ isTaken }) => !isTaken)?.address || ports.lanAddress()
    if (address === '') return undefined
    const hosts = this.#exposed.hosts.filter(({ host }) => !taken.includes(host))
    return { name, address, fixed: isFixed, urls: urlsOf({ ...this.#exposed, hosts }, name || address) }
  }

  get addressCondition(): ConditionDraft | undefined {
    if (this.#part === undefined) return undefined
    const { blocker, isHere } = this.#part
    const { address } = this.#init.ports.address!
    if (this.#isElsewhere)
      return draft('SiteAddress', 'true', 'OtherNetwork', `${address} is in the network of other nodes.`)
    if (blocker !== undefined) return { type: 'SiteAddress', status: 'false', ...blocker }
    return isHere
      ? draft('SiteAddress', 'true', 'Here', `This node holds ${address}.`)
      : draft('SiteAddress', 'true', 'Standby', `This node is ready to take over ${address}.`)
  }

  get namesCondition(): ConditionDraft | undefined {
    const type = 'NamesPublished'
    if (this.#namesFault !== undefined)
      return draft(
        type,
        'false',
        'MdnsFailed',
        `This node cannot answer by mDNS: ${this.#namesFault}.`,
        'Free UDP port 5353, or set `muster.mdns_name: none`.',
      )
    const taken = this.#names.find(({ isTaken }) => isTaken)
    if (taken !== undefined) {
      const change =
        taken.name === this.#init.siteName
          ? 'Set `muster.mdns_name` to another name'
          : "Change the Ingress's host"
      return draft(
        type,
        'false',
        'NameTaken',
        `${taken.name} belongs to another device or site, at ${taken.address}.`,
        `${change}, or rename the other one.`,
      )
    }
    const [first] = this.#names
    if (first === undefined) return undefined
    if (first.address === '') return draft(type, 'unknown', 'Probing', `Checking that ${first.name} is free.`)
    const more = new Set(this.#names.map(({ name }) => name)).size - 1
    return draft(
      type,
      'true',
      'Published',
      `${first.name}${more > 0 ? ` and ${more} more resolve` : ' resolves'} to ${first.address}.`,
    )
  }

  /** A node in another place is not expected to hold the address. */
  get #isElsewhere(): boolean {
    const { ports, glance, self } = this.#init
    if (this.#part?.blocker?.reason !== 'NoInterface') return false
    const address = parseAddress(ports.address!.address)!
    const near = podNodesOf(glance()).filter(({ networks }) =>
      networks.flatMap((text) => parsePrefix(text) ?? []).some((network) => contains(network, address)),
    )
    return near.length > 0 && near.every(({ nodeId }) => nodeId !== self)
  }

  async #hold(priority: number): Promise<void> {
    const { ports, logger, nodeIpsFile } = this.#init
    if (ports.address === undefined) return
    await nodeIpsFile.save([...this.#nodeIps])
    const wasHere = this.#part?.isHere === true
    this.#part = await ports.address.takePart(priority, [...this.#nodeIps])
    if (this.#part.isHere !== wasHere)
      logger.info(
        { reason: 'SiteAddress' },
        `this node ${wasHere ? 'no longer holds' : 'holds'} the site address ${ports.address.address}`,
      )
  }

  async #publish(names: readonly string[], priority: number, nodes: readonly PodNode[]): Promise<void> {
    const { ports, signal } = this.#init
    if (names.length === 0 && this.#publisher === undefined) return
    this.#publisher ??= await ports.openNames()
    if (signal.aborted) return
    const device = this.#part?.device
    this.#names = await this.#publisher.offer({
      names,
      priority,
      shared: device === undefined ? undefined : { device, address: ports.address!.address },
      isAlive: (id) => nodes.some(({ nodeId, isDown }) => nodeId === id && !isDown),
    })
  }
}
