import type { ClusterPlan } from '../../src/core/model/plan.ts'
import type { SettingsRequest } from '../../src/core/model/settings.ts'
import { isSettingsRequest, isStale } from '../../src/core/model/settings.ts'
import type { SignedStatement, Statement } from '../../src/core/model/statement.ts'
import type { Plan } from '../plan/plan.ts'
import type { Identity } from './identity.ts'
import { makeOperator } from './identity.ts'
import { signedBy } from './wishes.ts'

/** The keys of a site's operator: the first is in the token, the second can take its place. */
export class OperatorKeys {
  readonly all: readonly [Identity, Identity]
  /** The key that signs the site's images. */
  readonly image: Identity
  /** Every request about the spec, access or a rollout that the operator has signed, and with which key. */
  readonly requests = new Map<SettingsRequest, string>()

  constructor(plan: Plan) {
    this.all = [makeOperator(plan), makeOperator(plan, 'operator/second')]
    this.image = makeOperator(plan, 'image')
  }

  /** Signs a statement with a key that may order under this plan. */
  sign(plan: ClusterPlan, statement: Statement): SignedStatement {
    const key = this.under(plan)
    if (isSettingsRequest(statement)) this.requests.set(statement, key.id)
    return signedBy(key, statement)
  }

  /** Whether this plan can never apply a request: its key was removed, or it builds on one that lost against another. */
  isVoid(request: SettingsRequest, plan: ClusterPlan): boolean {
    const isRevoked = plan.body.access?.operators.includes(this.requests.get(request) ?? '') === false
    return isRevoked || isStale(request, plan, this.all[0].crypto)
  }

  /** A key that may order under this plan; before there is one, that of the token. */
  under(plan: ClusterPlan | undefined): Identity {
    const allowed = plan?.body.access?.operators ?? []
    return this.all.findLast(({ id }) => allowed.includes(id)) ?? this.all[0]
  }
}
