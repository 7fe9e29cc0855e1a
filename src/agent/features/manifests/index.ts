import { join, relative } from 'node:path'
import type { SiteConfig } from '../../../components/site-config.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import type { NodeGlance } from '../../../core/node.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { isUpToDate } from '../nodes/reconciler.ts'
import { ManifestGuard } from './guard.ts'
import type { ConfigState } from './verdict.ts'

/** Less than the 5 s after which systemd restarts k3s. */
const everyMs = 4_000

/** Only the muster OS writes manifests: on another system, they are left alone. */
export function manifestsFeature({ kubernetes, root, config, ownConfig, glance, logger }: Context): Feature {
  const { writeFiles, stages } = config.machine
  const staged = Object.values(stages)
    .flat()
    .flatMap(({ files = [], downloads = [] }) => [...files, ...downloads])
  const guard = new ManifestGuard({
    manifests: kubernetes.manifests,
    configured: new Set(
      [...writeFiles, ...staged].map(({ path }) => relative('/var/lib/rancher/k3s/server/manifests', path)),
    ),
    configState: () => configStateOf(glance(), ownConfig.site),
    memory: new JsonCache(join(root, config.stateDirectory, 'manifests.json')),
    logger,
  })
  const isServer = (): boolean => {
    const { chain, membership } = glance()
    return (chain.newest && assignmentOf(chain.newest.plan.body, membership.self))?.role === 'control-plane'
  }
  const failure = { reason: 'Manifest', what: 'cannot check the manifests' }
  const reconcile = async (): Promise<void> => (isServer() ? guard.reconcile() : undefined)
  return {
    controllers: [{ name: 'manifests', everyMs, pausesFirst: true, failure, reconcile }],
    conditions: () => (isServer() ? [guard.condition] : []),
    aroundK3s: (k3s) => guard.guarding(k3s),
  }
}

/** A server that was off still has the plan of that day, so a plan counts only if a majority of its voters has none newer. */
export async function configStateOf(
  { chain, membership }: NodeGlance,
  site: Pick<SiteConfig, 'look' | 'tried'>,
): Promise<ConfigState> {
  const plan = chain.newest?.plan
  if (plan === undefined) return 'unknown'
  const { epoch, phase } = plan.header
  const isNewest = isUpToDate(plan, membership)
  if (isNewest && epoch === 0 && phase !== 'active') return 'bootstrap'
  const { config } = rolloutOf(plan.body)
  if (config === null) return 'unknown'
  const tried = await site.tried()
  const isRunning = tried === undefined ? (await site.look(config)).state === 'done' : tried.id === config.id
  if (!isRunning) return 'outdated'
  return isNewest ? 'current' : 'unknown'
}
