import { pendingRequest } from '../../src/agent/api/pending.ts'
import type { Hash } from '../../src/core/model/ids.ts'
import { basesMax } from '../../src/core/model/limits.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import type { Settings, SettingsRequest } from '../../src/core/model/settings.ts'
import { settingsDigest, settingsIn } from '../../src/core/model/settings.ts'
import type { Machine } from './machine.ts'

/** What the operator builds a request on. */
export interface Reported<Kind extends Settings['kind']> {
  /** Those of the pending request, or else those of the plan. */
  readonly settings: Extract<Settings, { readonly kind: Kind }>
  readonly pending: SettingsRequest | undefined
  /** Binds the request to these settings, where the command line would. */
  readonly binding: { readonly bases?: readonly Hash[] }
}

/** One group of settings, as a running node with this plan reports it to the command line. */
export function reportedBy<Kind extends Settings['kind']>(
  { core, identity }: Machine,
  plan: ClusterPlan,
  kind: Kind,
): Reported<Kind> {
  const applied = settingsIn(plan.body, kind)
  const pending: SettingsRequest | undefined = pendingRequest(core!.view(), kind, applied.serial)?.statement
  const settings = (pending ?? applied) as Reported<Kind>['settings']
  const earlier = pending === undefined ? [] : pending.bases
  const isBound = earlier !== undefined && earlier.length < basesMax
  return {
    settings,
    pending,
    binding: isBound ? { bases: [...earlier, settingsDigest(settings, identity!.crypto)] } : {},
  }
}
