import { isDirty } from '../../../core/k3s/decision.ts'
import type { K3sObservation } from '../../../core/k3s/types.ts'
import type { Preloading } from '../../../core/ports.ts'
import type { Feature, Uses } from '../../runtime/feature.ts'

/** Uses the time before the first start of k3s to unpack it and import its images. */
export function preloadFeature({
  distribution,
  glance,
  logger,
}: Uses<'distribution' | 'glance' | 'logger'>): Feature {
  let preloading: Promise<Preloading | undefined> | undefined
  let isOver = false

  const finish = async (waits: boolean): Promise<void> => {
    const isFirst = !isOver
    isOver = true
    const running = await preloading
    const spec = glance().chain.newest?.plan.body.spec.k3s
    const flags = spec && Object.keys({ ...spec.serverArgs, ...spec.agentArgs })
    const failure = await running?.finish({ waits, flags })
    if (failure !== undefined && isFirst)
      logger.info(
        { reason: 'K3sStep' },
        `k3s unpacks and imports at its start, since that failed before: ${failure}`,
      )
  }

  const isOfTeam = (): boolean => {
    const { chain, membership } = glance()
    return chain.newest?.plan.header.grant?.team.includes(membership.self) === true
  }

  return {
    aroundK3s: (k3s) => ({
      async observe() {
        const observation = await k3s.observe()
        if (!isOver && isBlank(observation)) preloading ??= distribution.preload?.().catch(() => undefined)
        // Others wait for a server's etcd, and k3s starts that before it imports.
        if (!isOver && preloading !== undefined && isOfTeam()) void finish(false)
        return observation
      },
      async run(step) {
        if (step.kind !== 'make-authority') await finish(step.kind === 'start' && step.role === 'agent')
        return k3s.run(step)
      },
    }),
    stop: () => finish(false),
  }
}

function isBlank(observation: K3sObservation): boolean {
  return observation.off === undefined && observation.unit === 'absent' && !isDirty(observation)
}
