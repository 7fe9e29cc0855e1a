import type { Context, Serving } from '../../runtime/feature.ts'
import type { Netboot } from './window.ts'

/** Boots new machines from this node. Its code is loaded at the first request. */
export function netbootFeature(context: Context): Serving<'netboot'> {
  let loading: Promise<Netboot> | undefined
  const netboot = (): Promise<Netboot> =>
    (loading ??= import('./window.ts').then(({ netbootOf }) => netbootOf(context)))
  return {
    routes: {
      'GET /v1/netboot': async () => (await netboot()).status(),
      'POST /v1/netboot/open': async (request) => (await netboot()).open(request),
      'POST /v1/netboot/close': async () => (await netboot()).close('`muster netboot close` was run'),
    },
    stop: () => void loading?.then((loaded) => loaded.close('the agent has stopped')),
  }
}
