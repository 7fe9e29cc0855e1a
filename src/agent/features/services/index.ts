import { join } from 'node:path'
import type { StatusResource } from '../../../api/resources.ts'
import { runsApplications } from '../../../core/model/readiness.ts'
import type { ServicePorts } from '../../../core/model/service-ports.ts'
import { otherEpochOf } from '../../../core/status/other-epoch.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { isLockedOut } from '../site/locked-out.ts'
import type { SiteObserver } from '../site/observer.ts'
import { Announcer } from './announcer.ts'
import { serviceFailover } from './failover.ts'
import { ServiceWatch } from './watch.ts'

export type ServicesFeature = Feature & { report(): StatusResource['applications'] }

/** Gives the applications one address and a name, and keeps both working without quorum. */
export async function servicesFeature(
  context: Context,
  ports: ServicePorts,
  observer: SiteObserver,
): Promise<ServicesFeature> {
  const { config, root, token, view, status } = context
  const watch = new ServiceWatch({
    ...context,
    ports,
    observer,
    file: new JsonCache(join(root, '/run/muster/services.json')),
    podsWork: () => runsApplications(status().conditions),
  })
  await watch.load()
  observer.serve('ingresses', () => watch.answer)
  const { mdnsName } = config
  const announcer = new Announcer({
    ...context,
    ports,
    watch,
    nodeIpsFile: new JsonCache(join(root, '/run/muster/node-ips.json')),
    siteName: mdnsName === 'none' ? undefined : `${mdnsName ?? token.name}.local`,
    isLeftBehind: () => {
      const current = view()
      return isLockedOut(current) || otherEpochOf(current)?.epoch === 'later'
    },
  })
  await announcer.load()
  return {
    controllers: [
      watch,
      announcer,
      ...(config.k3s.hasServiceFailover === false ? [] : [serviceFailover(context, ports, watch)]),
    ],
    conditions: () => [announcer.addressCondition, announcer.namesCondition],
    report: () => announcer.report,
    stop: () => announcer.stop(),
  }
}
