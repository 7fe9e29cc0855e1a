import { join, relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from '../../../components/index.ts'
import type { Kubernetes } from '../../../components/kubernetes.ts'
import type { AgentConfig } from '../../../config/index.ts'
import { majorityOf } from '../../../core/model/majority.ts'
import { membersById } from '../../../core/model/member.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import type { NodeGlance } from '../../../core/node.ts'
import { isNewestKnown } from '../../../core/planner/newest.ts'
import { errorText } from '../../../errors/index.ts'
import type { SiteConfig } from '../../../site-config/site-config.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import { isMachine } from '../../own-config.ts'
import { ManifestGuard } from './guard.ts'
import type { ConfigState } from './verdict.ts'

/** Less than the 5 s after which systemd restarts k3s. */
const pollMs = 4_000

export interface ManifestsInit {
  readonly manifests: Kubernetes['manifests']
  readonly root: string
  readonly config: AgentConfig
  readonly site: SiteConfig
  readonly view: () => NodeGlance
  readonly logger: Logger
}

/** Runs until the signal aborts. Only the muster OS writes manifests: on another system, they are left alone. */
export function startManifestGuard(
  { manifests, root, config, site, view, logger }: ManifestsInit,
  signal: AbortSignal,
): Pick<ManifestGuard, 'condition' | 'guarding'> {
  if (!isMachine(root) || !config.k3s.enabled) return { condition: undefined, guarding: (k3s) => k3s }
  const { writeFiles, stages } = config.machine
  const staged = Object.values(stages)
    .flat()
    .flatMap(({ files = [], downloads = [] }) => [...files, ...downloads])
  const guard = new ManifestGuard({
    manifests,
    configured: new Set(
      [...writeFiles, ...staged].map(({ path }) => relative('/var/lib/rancher/k3s/server/manifests', path)),
    ),
    configState: () => configStateOf(view(), site),
    memory: new JsonCache(join(root, config.stateDirectory, 'manifests.json')),
    logger,
  })
  const isServer = (): boolean => {
    const { chain, membership } = view()
    return (chain.newest && assignmentOf(chain.newest.plan.body, membership.self))?.role === 'control-plane'
  }
  const run = async (): Promise<void> => {
    let lastError = ''
    while (await sleep(pollMs, true, { signal, ref: false }).catch(() => false)) {
      const error = isServer() ? await guard.reconcile().then(() => '', errorText) : ''
      if (error !== '' && error !== lastError)
        logger.warn({ reason: 'Manifest' }, `cannot check the manifests: ${error}`)
      lastError = error
    }
  }
  void run()
  return {
    guarding: (k3s) => guard.guarding(k3s),
    get condition() {
      return isServer() ? guard.condition : undefined
    },
  }
}

/** A server that was off still has the plan of that day, so a plan counts only if a majority of its voters has none newer. */
export async function configStateOf(
  { chain, membership }: NodeGlance,
  site: Pick<SiteConfig, 'look' | 'tried'>,
): Promise<ConfigState> {
  const plan = chain.newest?.plan
  if (plan === undefined) return 'unknown'
  const { voters, epoch, phase } = plan.header
  const members = membersById(membership)
  const heard = voters.filter((id) => id === membership.self || members.get(id)?.liveness === 'alive')
  const isNewest = heard.length >= majorityOf(voters.length) && isNewestKnown(plan, membership)
  if (isNewest && epoch === 0 && phase !== 'active') return 'bootstrap'
  const { config } = rolloutOf(plan.body)
  if (config === null) return 'unknown'
  const tried = await site.tried()
  const isRunning = tried === undefined ? (await site.look(config)).state === 'done' : tried.id === config.id
  if (!isRunning) return 'outdated'
  return isNewest ? 'current' : 'unknown'
}
