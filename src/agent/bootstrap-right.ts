import { join } from 'node:path'
import { apiVersion, type BootstrapResource } from '../api/resources.ts'
import { joinDelayMs, mayBootstrap } from '../config/index.ts'
import { joinOnlyMs } from '../core/model/limits.ts'
import { usage } from '../errors/index.ts'
import { writeDurably } from '../system/files.ts'
import { JsonCache } from '../system/json-cache.ts'
import { bootstrapMark } from '../system/machine-marks.ts'
import type { Context, Serving, Uses } from './runtime/feature.ts'
import { bootstrapOf, missingForBootstrap } from './token-config.ts'

// A machine gets the right to bootstrap from its installer, from its configuration at its first start, or from its owner.
// It loses that right when it is in a cluster.

type Settings = Uses<'root' | 'config' | 'token'>

/** How long this machine waits before it votes on a first plan. */
export async function bootstrapDelayOf(settings: Settings, nowMs: number): Promise<number> {
  const { config, token } = settings
  if (missingForBootstrap(config, token).length > 0) return joinDelayMs
  const mark = new JsonCache<boolean>(markOf(settings))
  const noted = await mark.load()
  const hasRight = noted ?? mayBootstrap(config, nowMs)
  // It keeps the right while it waits for the others.
  if (noted === undefined && hasRight && config.bootstrapUntil !== undefined) await mark.save(true)
  if (!hasRight) return joinDelayMs
  return config.bootstrapDelayMs < joinOnlyMs ? config.bootstrapDelayMs : 0
}

export function bootstrapFeature(context: Context): Serving<'bootstrap'> {
  const { config, token, view, glance, restart } = context
  const mark = new JsonCache<boolean>(markOf(context))
  const isMember = (): boolean => glance().chain.newest !== undefined
  const present = (): BootstrapResource => {
    const setting = bootstrapOf(config, token)
    return {
      apiVersion,
      kind: 'Bootstrap',
      state: isMember() ? 'in-cluster' : view().holdMs < joinOnlyMs ? 'allowed' : 'only-joins',
      machines: 'expect' in setting ? setting.expect : 1,
    }
  }
  return {
    controllers: [
      {
        name: 'bootstrap',
        everyMs: 1_000,
        reconcile: async () => {
          if (!isMember()) return undefined
          await mark.save(false)
          return (await mark.load()) === false ? 'done' : { afterMs: 60_000 }
        },
      },
    ],
    routes: {
      'GET /v1/bootstrap': present,
      'POST /v1/bootstrap': async (_, response) => {
        const before = present()
        if (before.state !== 'only-joins') return before
        if (missingForBootstrap(config, token).length > 0)
          throw usage('a new site needs `muster.bootstrap`, and `muster.voucher` or `muster.admission`')
        await writeDurably(markOf(context), 'true', 0o600)
        response.once('close', () => restart())
        return { ...before, state: 'allowed' }
      },
    },
  }
}

function markOf({ root, config }: Settings): string {
  return join(root, config.stateDirectory, bootstrapMark)
}
