import type { IdentityDecision } from '../identity/clone.ts'
import { resolveQuarantine } from '../identity/clone.ts'
import type { NodeId } from '../model/ids.ts'
import type { ClusterPlan } from '../model/plan.ts'
import type { SignedStatement } from '../model/statement.ts'

/** How a quarantine ends. */
export type IdentityVerdict = Extract<IdentityDecision, { kind: 'keep' | 're-key' }>

/**
 * The state of a node whose hardware is not the one on which its key was made (docs/internals/protocol.md). Such a node follows
 * plans, but does not vote, start k3s or take an overlay address. It keeps its key if a majority of the voters attests
 * that no other machine uses it, or if the operator says so. If the original is heard, it makes a new key.
 */
export class Quarantine {
  readonly #self: NodeId
  /** Nonce of this start: statements about another start do not count. */
  readonly #boot: string
  #doubt: string | undefined
  #originalHeard = false
  #confirmedHere = false
  #concluded = false

  /** @param doubt why the identity is in doubt; undefined: it is not */
  constructor(self: NodeId, boot: string, doubt: string | undefined) {
    this.#self = self
    this.#boot = boot
    this.#doubt = doubt
  }

  get isActive(): boolean {
    return this.#doubt !== undefined
  }

  /** Why this identity is in doubt, and what would resolve it; undefined if it is not in doubt. */
  reason(plan: ClusterPlan | undefined, statements: readonly SignedStatement[]): string | undefined {
    return this.#doubt && `${this.#doubt}: ${this.#decide(plan, statements).reason}`
  }

  /** Another start of this key has signed a newer record than this one. */
  hearOriginal(): void {
    this.#originalHeard = true
  }

  /** Root confirms that this machine is the node. The caller allows this only without an operator key. */
  confirmHere(): void {
    this.#confirmedHere = true
  }

  /** Returns how the quarantine ends, once; undefined before and afterwards. */
  conclude(
    plan: ClusterPlan | undefined,
    statements: readonly SignedStatement[],
  ): IdentityVerdict | undefined {
    if (!this.isActive || this.#concluded) return undefined
    const decision = this.#decide(plan, statements)
    if (decision.kind === 'quarantine') return undefined
    this.#concluded = true
    return decision
  }

  /** Ends the quarantine: the new birth record is on disk. */
  lift(): void {
    this.#doubt = undefined
  }

  #decide(plan: ClusterPlan | undefined, statements: readonly SignedStatement[]): IdentityDecision {
    const voters = plan?.header.voters ?? []
    const about = statements.filter(
      ({ statement }) =>
        (statement.kind === 'silent' || statement.kind === 'keep') &&
        statement.subject === this.#self &&
        statement.boot === this.#boot,
    )
    const attesting = new Set(
      about.filter(({ statement }) => statement.kind === 'silent').map(({ signer }) => signer),
    )
    return resolveQuarantine({
      originalHeard: this.#originalHeard,
      silenceAttested: voters.filter((voter) => attesting.has(voter)).length,
      voters: voters.length,
      operatorConfirmed: this.#confirmedHere || about.some(({ statement }) => statement.kind === 'keep'),
    })
  }
}
