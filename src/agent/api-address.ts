import type { Logger } from '../components/index.ts'
import { assignmentOf } from '../core/model/plan.ts'
import type { NodeView } from '../core/node.ts'
import { multiaddrHost } from '../core/overlay/path.ts'
import { sameIp } from '../core/overlay/ip-bytes.ts'
import type { ApiAddress, ApiAddressBlocker, ApiAddressPlace } from '../core/ports.ts'
import type { ConditionDraft } from '../core/status/condition-log.ts'
import { draft } from '../core/status/condition-log.ts'
import { errorText } from '../errors/index.ts'
import type { StatusResource } from '../api/resources.ts'

const lookIntervalMs = 1_000

/** How often a machine that does not hold the address asks whether it answers. There may be many machines. */
const findIntervalMs = { answered: 15_000, silent: 3_000 }

/** Obstacles that are reported also by the server that holds the address. */
const conflicts: readonly string[] = ['AddressInUse', 'VrrpIdInUse']

/**
 * Has this machine take part in holding the address of the API, from when the cluster is active, and only while the
 * newest plan makes it a server.
 */
export class ApiAddressController {
  readonly #port: ApiAddress
  readonly #view: () => NodeView
  readonly #logger: Logger
  #timer: NodeJS.Timeout | undefined
  #isStopped = false
  #obstacle: ApiAddressBlocker | undefined
  #place: ApiAddressPlace | undefined
  #findAtMs = 0
  #trouble = ''

  constructor({ port, view, logger }: { port: ApiAddress; view: () => NodeView; logger: Logger }) {
    this.#port = port
    this.#view = view
    this.#logger = logger
  }

  /** Looks every second from now on. */
  async start(): Promise<void> {
    const startedAtMs = performance.now()
    try {
      await this.#look()
      this.#trouble = ''
    } catch (error) {
      const trouble = errorText(error)
      if (trouble !== this.#trouble) this.#logger.warn({ reason: 'ApiAddress' }, trouble)
      this.#trouble = trouble
    }
    const restMs = Math.max(lookIntervalMs / 4, startedAtMs + lookIntervalMs - performance.now())
    if (!this.#isStopped) this.#timer = setTimeout(() => void this.start(), restMs)
  }

  /** The address stays for the few seconds that a restart of the agent takes. */
  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  async #look(): Promise<void> {
    const view = this.#view()
    const { isActive, isServer } = roleIn(view)
    if (isActive && isServer) this.#obstacle = await this.#port.takePart(otherServers(view))
    else {
      this.#obstacle = undefined
      await this.#port.giveAway()
    }
    if (!isActive) this.#place = undefined
    else if (this.#place?.kind === 'here' || performance.now() >= this.#findAtMs) await this.#find()
  }

  async #find(): Promise<void> {
    const before = this.#place?.kind
    this.#place = await this.#port.find()
    const isSilent = this.#place.kind === 'nowhere'
    this.#findAtMs = performance.now() + findIntervalMs[isSilent ? 'silent' : 'answered']
    if ((this.#place.kind === 'here') === (before === 'here')) return
    const verb = before === 'here' ? 'no longer holds' : 'holds'
    this.#logger.info({ reason: 'ApiAddress' }, `this server ${verb} ${this.#port.address}`)
  }

  get address(): string {
    return this.#port.address
  }

  /** Where the address is; undefined before the cluster is active. */
  get report(): StatusResource['apiAddress'] {
    if (this.#place === undefined) return undefined
    const view = this.#view()
    const { kind } = this.#place
    return {
      address: this.#port.address,
      held: kind !== 'nowhere',
      holder: kind === 'here' ? nameOf(view, view.self) : this.#holder(view),
    }
  }

  /** The condition `ApiAddress`. */
  get condition(): ConditionDraft {
    const { address } = this.#port
    const view = this.#view()
    const type = 'ApiAddress'
    if (this.#place === undefined) {
      const message = `A server holds ${address}, the address of the API, from when the cluster is active.`
      return draft(type, 'unknown', 'Waiting', message)
    }
    const { tlsSan } = view.spec.k3s
    if (!tlsSan.some((name) => name === address)) {
      const names = [...tlsSan, address].join(',')
      const message = `The certificate of the API does not contain ${address}: clients refuse the server there.`
      return draft(
        type,
        'false',
        'NotInCertificate',
        message,
        `Run \`muster spec set 'k3s.tlsSan=[${names}]' --key FILE\`.`,
      )
    }
    if (this.#obstacle !== undefined && conflicts.includes(this.#obstacle.reason))
      return { type, status: 'false', ...this.#obstacle }
    if (this.#place.kind === 'here') return draft(type, 'true', 'Here', `This server holds ${address}.`)
    const isAnswered = this.#place.kind === 'elsewhere'
    // A server at another place than the address is no fault, as long as others hold it.
    if (this.#obstacle !== undefined && !(isAnswered && this.#obstacle.reason === 'NoInterface'))
      return { type, status: 'false', ...this.#obstacle }
    if (!isAnswered) {
      const message = `No server holds ${address}, or this machine cannot reach it.`
      const hint = 'A server holds it only while its API answers: see `muster get conditions` on the servers.'
      return draft(type, 'false', 'Nowhere', message, hint)
    }
    const holder = this.#holder(view)
    return draft(type, 'true', 'Elsewhere', `${holder === '' ? 'Another server' : holder} holds ${address}.`)
  }

  /** The member that one of the holder's other addresses belongs to. */
  #holder(view: NodeView): string {
    const neighbours = this.#place?.kind === 'elsewhere' ? this.#place.neighbours : []
    const found = view.membership.members.filter(({ record }) =>
      record.endpoints.some((endpoint) => {
        const host = multiaddrHost(endpoint)
        return host !== undefined && neighbours.some((address) => sameIp(address, host))
      }),
    )
    // Behind a router, all have the router's link-layer address.
    return found.length === 1 ? nameOf(view, found[0]!.record.nodeId) : ''
  }
}

function roleIn({ chain, self }: Pick<NodeView, 'chain' | 'self'>): {
  readonly isActive: boolean
  readonly isServer: boolean
} {
  const plan = chain.newest?.plan
  return {
    isActive: plan?.header.phase === 'active',
    isServer: plan !== undefined && assignmentOf(plan.body, self)?.role === 'control-plane',
  }
}

/** The addresses that the other servers announce. */
function otherServers(view: NodeView): readonly string[] {
  return view.membership.members
    .filter(
      ({ record: { nodeId } }) =>
        nodeId !== view.self && roleIn({ chain: view.chain, self: nodeId }).isServer,
    )
    .flatMap(({ record }) => record.endpoints.flatMap((endpoint) => multiaddrHost(endpoint) ?? []))
}

function nameOf({ chain }: NodeView, id: string): string {
  const plan = chain.newest?.plan
  return (plan && assignmentOf(plan.body, id)?.name) ?? ''
}
