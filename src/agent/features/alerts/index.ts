import { join } from 'node:path'
import { MusterError } from '../../../errors/index.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import { clippedWord } from '../../../api/report-limits.ts'
import { isLockedOut } from '../site/locked-out.ts'
import type { SiteObserver } from '../site/observer.ts'
import { nodeNames } from '../site/report.ts'

/** Calls for help, and sends the heartbeat. Without `muster.alerts`, its code is not loaded. */
export async function alertsFeature(context: Context, observer: SiteObserver): Promise<Serving<'alerts'>> {
  const { alerts: config, stateDirectory } = context.config
  if (config === undefined) return { routes: { 'GET /v1/alerts': refuse, 'POST /v1/alerts/test': refuse } }
  const [{ Alerter }, { Receivers }] = await Promise.all([import('./alerter.ts'), import('./receivers.ts')])
  const siteId = context.keys.networkId.slice(0, 12)
  const alerter = new Alerter({
    ...context,
    config,
    observer,
    receivers: new Receivers(config, { ...context, site: clippedWord(context.token.name) || siteId, siteId }),
    isLockedOut: () => isLockedOut(context.view()),
    file: new JsonCache(join(context.root, stateDirectory, 'alerts.json')),
  })
  await alerter.load()
  observer.serve('alerts', () => alerter.state())
  return {
    controllers: [alerter, alerter.webhook, alerter.heartbeat],
    conditions: () => [alerter.condition()],
    routes: {
      'GET /v1/alerts': () => alerter.list(),
      'POST /v1/alerts/test': () => alerter.test(nodeNames(context.glance())(context.self)),
    },
  }
}

function refuse(): never {
  throw new MusterError('ERR_ALERTS_OFF')
}
