import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { AppItem } from '../../../api/app-resources.ts'
import { appPaths } from '../../../apps/places.ts'
import type { NextPass } from '../../runtime/controller.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import type { Apps, Neighbours } from './apps.ts'

export interface AppsFeature extends Serving<'apps'> {
  /** As the servers last announced them. */
  readonly items: () => readonly AppItem[]
  readonly health: Apps['health']
  readonly operations: Apps['operations']
}

/** Applications and USB sticks. The rest of this folder is loaded when the node first meets one. */
export function appsFeature(context: Context, neighbours: Neighbours): AppsFeature {
  const { root, config } = context
  let apps: Apps | undefined
  let loading: Promise<Apps> | undefined
  const load = (): Promise<Apps> =>
    (loading ??= import('./apps.ts')
      .then(async ({ openApps }) => (apps = await openApps(context, neighbours)))
      .catch((error: unknown) => {
        loading = undefined
        throw error
      }))
  const signs = [join(config.stateDirectory, appPaths.memory), appPaths.media, appPaths.stick].map((path) =>
    join(root, path),
  )
  let askedIn = ''
  /** A restore may bring applications of which no node has heard. */
  const isInCluster = async (): Promise<boolean> => {
    const header = context.glance().chain.newest?.plan.header
    const history = `${header?.clusterId}/${header?.epoch}`
    if (!header?.epoch || askedIn === history || !neighbours.isServing()) return false
    const isFound = await context.kubernetes.hasApps()
    if (isFound === false) askedIn = history
    return isFound === true
  }
  const reconcile = async (): Promise<NextPass> => {
    if (signs.some((path) => existsSync(path)) || (await isInCluster())) await load()
    return apps && 'done'
  }
  context.appExchange.serve(async (request, from) => (await load()).answer(request, from))
  return {
    controllers: [{ name: 'app-watch', everyMs: 3_000, reconcile }],
    items: () => apps?.items() ?? [],
    health: async () => (await loading)?.health() ?? [],
    operations: () => apps?.operations() ?? [],
    conditions: () => apps?.conditions() ?? [],
    readChunk: async (chunk) => apps?.readChunk(chunk),
    routes: {
      'GET /v1/apps': async () => (await load()).list(),
      'POST /v1/apps': async (body) => (await load()).submit(body),
      'POST /v1/apps/diff': async (body) => (await load()).diff(body),
      'POST /v1/apps/upload': async (body, response) => (await load()).receive(body, response),
    },
  }
}
