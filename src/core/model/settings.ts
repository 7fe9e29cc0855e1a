import { accessOf, accessSettingsOf } from './access.ts'
import type { Crypto } from './crypto.ts'
import type { Hash } from './ids.ts'
import { sortedIds } from './ids.ts'
import { levelOf } from './level.ts'
import type { ClusterPlan, PlanBody } from './plan.ts'
import { rolloutOf, rolloutSettingsOf } from './rollout.ts'
import type { AccessStatement, RolloutStatement, SpecStatement, Statement } from './statement.ts'
import { awaitsPlan } from './statement.ts'
import { reinstates, trustOf } from './trust.ts'

// The operator controls three groups of settings: the spec, access, and the rollout. Each has a serial, and a signed
// request replaces one group as a whole.

/** A request that replaces a group of settings. */
export type SettingsRequest = SpecStatement | AccessStatement | RolloutStatement

export const settingsKinds: readonly SettingsRequest['kind'][] = ['spec', 'access', 'rollout']

type ValuesOf<Request> = Omit<Request, 'networkId' | 'epoch' | 'clusterId' | 'bases' | 'generation'>

/** One group of settings with its serial, as a plan or a request has it. */
export type Settings = ValuesOf<SpecStatement> | ValuesOf<AccessStatement> | ValuesOf<RolloutStatement>

export function isSettingsRequest(statement: Statement): statement is SettingsRequest {
  return statement.kind === 'spec' || statement.kind === 'access' || statement.kind === 'rollout'
}

/** The settings of one group that are in force under a plan. */
export function settingsIn(body: PlanBody, kind: Settings['kind']): Settings {
  if (kind === 'spec') return { kind, serial: body.operatorSerial, spec: body.spec }
  return kind === 'access' ? { kind, ...accessOf(body) } : { kind, ...rolloutOf(body) }
}

/** The digest of a group of settings. It is the same for a request and for the plans that have applied it. */
export function settingsDigest(settings: Settings, { digest }: Pick<Crypto, 'digest'>): Hash {
  const { kind, serial } = settings
  return digest('muster/settings/1', { kind, serial, ...valuesOf(settings) })
}

/** The values of a group of settings, without anything else that the object has. */
export function valuesOf(settings: Settings): object {
  if (settings.kind === 'spec') return { spec: settings.spec }
  if (settings.kind === 'access') return accessSettingsOf(settings)
  return { ...rolloutSettingsOf(settings), without: sortedIds(settings.without) }
}

/** Whether a statement is a request that was signed for other settings or bans than those of this plan, or would undo a revocation. */
export function isStale(
  statement: Statement,
  { header, body }: ClusterPlan,
  crypto: Pick<Crypto, 'digest'>,
): boolean {
  if (statement.kind === 'access' && levelOf(header) > 3 && reinstates(trustOf(body), statement)) return true
  if (statement.kind === 'ban')
    return awaitsPlan(statement, header.epoch) && statement.after !== accessOf(body).banned.length
  if (!isSettingsRequest(statement) || statement.bases === undefined) return false
  return !statement.bases.includes(settingsDigest(settingsIn(body, statement.kind), crypto))
}
