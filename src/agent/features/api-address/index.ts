import { isWitness } from '../../../core/model/member.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import type { NodeView } from '../../../core/node.ts'
import { multiaddrHost } from '../../../core/overlay/path.ts'
import { sameIp } from '../../../core/overlay/ip-bytes.ts'
import type { ApiAddress, ApiAddressBlocker, ApiAddressPlace } from '../../../core/ports.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { draft } from '../../../core/status/condition-log.ts'
import { otherEpochOf } from '../../../core/status/other-epoch.ts'
import type { StatusResource } from '../../../api/resources.ts'
import type { Controller, NextPass } from '../../runtime/controller.ts'
import type { Context, Feature, Uses } from '../../runtime/feature.ts'

/** How often a node that does not hold the address probes it. Kept long because there may be many nodes. */
const locateIntervalMs = { answered: 15_000, silent: 3_000 }

/** Blockers that are reported even by the server that holds the address. */
const conflicts: readonly string[] = ['AddressInUse', 'VrrpIdInUse']

export type ApiAddressFeature = Feature & { report(): StatusResource['apiAddress'] }

export function apiAddressFeature(context: Context, port: ApiAddress): ApiAddressFeature {
  const holder = new ApiAddressController(context, port)
  return { controllers: [holder], conditions: () => [holder.condition], report: () => holder.report }
}

/**
 * Runs this node's part in holding the API's virtual IP: only once the cluster is active, and only while the newest
 * plan makes this node a server. A witness has no API, and takes no part.
 */
export class ApiAddressController implements Controller {
  readonly name = 'api-address'
  readonly everyMs = 1_000
  readonly failure = { reason: 'ApiAddress' }
  readonly #port: ApiAddress
  readonly #init: Uses<'view' | 'now' | 'logger'>
  #blocker: ApiAddressBlocker | undefined
  #place: ApiAddressPlace | undefined
  #locateAtMs = 0

  constructor(init: Uses<'view' | 'now' | 'logger'>, port: ApiAddress) {
    this.#init = init
    this.#port = port
  }

  /** The address survives the few seconds without a pass that an agent restart takes. */
  async reconcile(): Promise<NextPass> {
    const nextAt = this.#init.now() + this.everyMs
    const view = this.#init.view()
    const { isActive, isServer } = roleIn(view)
    // Clients must not alternate between two databases.
    if (isActive && isServer && !isWitness(view.own) && otherEpochOf(view)?.epoch !== 'later')
      this.#blocker = await this.#port.takePart(otherServers(view))
    else {
      this.#blocker = undefined
      await this.#port.giveAway()
    }
    if (!isActive) this.#place = undefined
    else if (this.#place?.kind === 'here' || this.#init.now() >= this.#locateAtMs) await this.#locate()
    return { afterMs: Math.max(this.everyMs / 4, nextAt - this.#init.now()) }
  }

  async #locate(): Promise<void> {
    const before = this.#place?.kind
    this.#place = await this.#port.find()
    const isSilent = this.#place.kind === 'nowhere'
    this.#locateAtMs = this.#init.now() + locateIntervalMs[isSilent ? 'silent' : 'answered']
    if ((this.#place.kind === 'here') === (before === 'here')) return
    const verb = before === 'here' ? 'no longer holds' : 'holds'
    this.#init.logger.info(
      { reason: 'ApiAddress' },
      `this server ${verb} the API address ${this.#port.address}`,
    )
  }

  /** Where the address is; undefined before the cluster is active. */
  get report(): StatusResource['apiAddress'] {
    if (this.#place === undefined) return undefined
    const view = this.#init.view()
    const { kind } = this.#place
    return {
      address: this.#port.address,
      held: kind !== 'nowhere',
      holder: kind === 'here' ? nameOf(view, view.self) : this.#holderName(view),
    }
  }

  /** The condition `ApiAddress`. */
  get condition(): ConditionDraft {
    const { address } = this.#port
    const view = this.#init.view()
    const type = 'ApiAddress'
    if (this.#place === undefined) {
      const message = `A server will hold the API address ${address} once the cluster is active.`
      return draft(type, 'unknown', 'Waiting', message)
    }
    const { tlsSan } = view.spec.k3s
    if (!tlsSan.some((name) => name === address)) {
      const names = [...tlsSan, address].join(',')
      const message = `The API certificate does not include ${address}, so clients reject connections to that address.`
      return draft(
        type,
        'false',
        'NotInCertificate',
        message,
        `Run \`muster spec set 'k3s.tlsSan=[${names}]' --operator-key FILE\`.`,
      )
    }
    if (this.#blocker !== undefined && conflicts.includes(this.#blocker.reason))
      return { type, status: 'false', ...this.#blocker }
    if (this.#place.kind === 'here') return draft(type, 'true', 'Here', `This server holds ${address}.`)
    const isAnswered = this.#place.kind === 'elsewhere'
    // A server outside the address's subnet is fine as long as another server holds the address.
    if (this.#blocker !== undefined && !(isAnswered && this.#blocker.reason === 'NoInterface'))
      return { type, status: 'false', ...this.#blocker }
    if (!isAnswered) {
      const message = `No server holds ${address}, or this node cannot reach it.`
      const hint =
        'A server only holds the address while its API is healthy. Run `muster get conditions` on the servers.'
      return draft(type, 'false', 'Nowhere', message, hint)
    }
    const holder = this.#holderName(view)
    return draft(type, 'true', 'Elsewhere', `${holder === '' ? 'Another server' : holder} holds ${address}.`)
  }

  /** Name of the node that holds the address, identified by its other addresses; empty if unknown. */
  #holderName(view: NodeView): string {
    const neighbours = this.#place?.kind === 'elsewhere' ? this.#place.neighbours : []
    const found = view.membership.members.filter(({ record }) =>
      record.endpoints.some((endpoint) => {
        const host = multiaddrHost(endpoint)
        return host !== undefined && neighbours.some((address) => sameIp(address, host))
      }),
    )
    // Behind a router, all nodes share the router's MAC address.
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
      ({ record }) =>
        record.nodeId !== view.self &&
        !isWitness(record) &&
        roleIn({ chain: view.chain, self: record.nodeId }).isServer,
    )
    .flatMap(({ record }) => record.endpoints.flatMap((endpoint) => multiaddrHost(endpoint) ?? []))
}

function nameOf({ chain }: NodeView, id: string): string {
  const plan = chain.newest?.plan
  return (plan && assignmentOf(plan.body, id)?.name) ?? ''
}
