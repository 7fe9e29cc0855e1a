import { readConfigChunk, receiveConfig, type SiteConfig } from '../../../components/site-config.ts'
import type { Installations } from '../../../core/ports.ts'
import type { Condition } from '../../../core/model/condition.ts'
import { podBaseline, podRegression } from '../../../core/model/readiness.ts'
import { MusterError } from '../../../errors/index.ts'
import type { Controller, NextPass } from '../../runtime/controller.ts'
import type { Context } from '../../runtime/feature.ts'

// Without the muster image, a rollout can still deliver a configuration: only the agent restarts, while k3s and its
// pods keep running. If the node is less healthy than before, the agent rolls back automatically.

/** What a configuration for the agent can break. */
export interface ConfigHealth {
  /** Ids of the connected peers. */
  readonly peers: readonly string[]
  readonly k3sReady: boolean
  /** Those of pods are compared. */
  readonly conditions?: readonly Condition[]
}

export interface ConfigOnlyInit {
  readonly site: SiteConfig
  readonly checkHealth: () => ConfigHealth
  readonly restartAgent: Context['restart']
}

/** Installs configurations only. The operating system is managed by something else. */
export function configOnlyInstallations({ site, checkHealth, restartAgent }: ConfigOnlyInit): Installations {
  return {
    actionOf: async () => 'agent',
    look: async ({ image, config, restart }) => {
      if (await site.isOnTrial()) return { state: 'trial', detail: '' }
      const found = config && (await site.look(config))
      const isOver = found === null || (found.state === 'done' && (image !== null || restart !== undefined))
      return isOver ? { state: 'foreign', detail: '' } : found
    },
    prepare: async ({ config }, work) => {
      const detail = 'this node does not run the muster image, so it cannot distribute one'
      if (config === null) throw new MusterError('ERR_NOT_INSTALLED', { detail })
      await receiveConfig(site, config, work)
    },
    restart: async () => {
      const { peers, k3sReady, conditions = [] } = checkHealth()
      await site.tryNext('', { peers: peers.join(','), k3sReady, ...podBaseline(conditions) })
      restartAgent()
    },
    readChunk: (chunk) => readConfigChunk(site, chunk),
  }
}

/** How long the agent must stay healthy, and how long it gets to do so before it rolls back. */
const [steadyMs, trialTimeoutMs] = [10_000, 300_000]

/** Keeps the configuration on trial, or rolls it back. An error rolls it back too. */
export function configTrial(
  { site, checkHealth, restartAgent }: ConfigOnlyInit,
  now: () => number,
): Controller {
  let trial: { readonly baseline: Readonly<Record<string, unknown>>; readonly endsAt: number } | undefined
  let goodSince: number | undefined
  const judge = async (): Promise<NextPass> => {
    if (trial === undefined) {
      const tried = await site.tried()
      if (tried === undefined) return 'done'
      await site.cameUp()
      trial = { baseline: tried.trial?.baseline ?? {}, endsAt: now() + trialTimeoutMs }
    }
    const awaited = regressionOf(checkHealth(), trial.baseline)
    goodSince = awaited === '' ? (goodSince ?? now()) : undefined
    const isGood = goodSince !== undefined && now() - goodSince >= steadyMs
    if (!isGood && now() < trial.endsAt) return undefined
    await site.conclude({ end: isGood ? 'good' : 'bad', awaited })
    if (!isGood) restartAgent()
    return 'done'
  }
  return { name: 'config-trial', everyMs: 1_000, reconcile: () => judge().catch(restartAgent) }
}

/** How the node's health has regressed from the baseline; empty if it has not. */
function regressionOf(
  { peers, k3sReady, conditions = [] }: ConfigHealth,
  before: Readonly<Record<string, unknown>>,
): string {
  const known = String(before['peers'] ?? '')
    .split(',')
    .filter((id) => id !== '')
  if (known.length > 0 && !known.some((id) => peers.includes(id)))
    return `none of the ${known.length} known peers is reachable`
  return before['k3sReady'] === true && !k3sReady
    ? 'k3s is no longer ready'
    : (podRegression(conditions, before) ?? '')
}
