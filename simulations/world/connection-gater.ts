import type { Effect } from '../../src/core/effect.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { AccessList, RefusalCode } from '../../src/core/ports.ts'
import type { Endpoint } from './endpoint.ts'

/** The effects by which a core controls who may connect. */
export type AccessEffect = Extract<Effect, { readonly kind: 'door' | 'secrets' }>

/** Why two machines do not connect, as one of them says it. */
interface GateRefusal {
  readonly code: RefusalCode
  readonly detail: string
}

const oldToken: GateRefusal = {
  code: 'NotAdmitted',
  detail: 'the token is an old one: this network has a new secret',
}

/** Gates connections by the rules of the production adapter: protocol versions, secrets, members and bans. */
export class ConnectionGater {
  readonly #endpoints: readonly Endpoint[]
  readonly #accessLists = new Map<number, AccessList>()
  readonly #secrets = new Map<number, readonly string[]>()

  constructor(endpoints: readonly Endpoint[]) {
    this.#endpoints = endpoints
  }

  /** An agent starts: it has chosen its secrets, and its core has not said yet who may come in. */
  started(index: number): void {
    this.#accessLists.delete(index)
    this.#secrets.set(index, this.#endpoints[index]?.secrets ?? [])
  }

  change(index: number, effect: AccessEffect): void {
    if (effect.kind === 'door') this.#accessLists.set(index, effect.door)
    else this.#secrets.set(index, effect.secrets)
  }

  /**
   * Why these two refuse each other.
   * @param held the identity with which the other one is connected: then they did have a common secret
   */
  refusal(index: number, other: number, held?: NodeId): GateRefusal | undefined {
    const [own, its] = [this.#endpoints[index], this.#endpoints[other]]
    if (own?.version !== its?.version) {
      return { code: 'ProtocolVersion', detail: `protocol versions ${own?.version} and ${its?.version}` }
    }
    const known = this.#secrets.get(other) ?? []
    const secret = this.#secrets.get(index)?.find((each) => known.includes(each))
    if (secret === undefined && held === undefined) {
      return { code: 'ForeignNetwork', detail: 'it has another network token' }
    }
    const ours = this.#bar(index, held ?? this.#endpoints[other]?.id, secret)
    const theirs = this.#bar(other, own?.id, secret)
    const isRotated = theirs === oldToken && secret === this.#secrets.get(index)?.[0]
    return ours ?? (isRotated ? { ...oldToken, code: 'TokenRotated' } : theirs)
  }

  #bar(index: number, id: NodeId | undefined, secret: string | undefined): GateRefusal | undefined {
    const accessList = this.#accessLists.get(index)
    if (accessList?.banned.includes(id ?? '') === true) {
      return { code: 'NotAdmitted', detail: 'this machine was banned by the operator' }
    }
    if (secret === this.#secrets.get(index)?.[0] || accessList?.members.includes(id ?? '') === true)
      return undefined
    return oldToken
  }
}
