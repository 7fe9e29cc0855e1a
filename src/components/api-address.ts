import { join } from 'node:path'
import { createApiAddress } from '../adapters/virtual-ip/api-address.ts'
import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import { askLocal } from '../adapters/k3s/local-https.ts'
import type { ApiAddressConfig } from '../config/index.ts'
import { serverUrl } from '../core/k3s/files.ts'
import type { ApiAddress, RunProgram, ServiceManager } from '../core/ports.ts'
import { readIfThere } from '../system/files.ts'

/** The virtual IP of the Kubernetes API, held by a server whose API is ready. */
export function sharedApiAddress(
  components: { readonly services: ServiceManager; readonly exec: RunProgram },
  config: ApiAddressConfig,
  root: string,
): ApiAddress {
  const layout = layoutUnder(root)
  const api = new KubeApi(layout, '127.0.0.1')
  // The k3s of another site answers /ping too.
  const answersAt = async (address: string): Promise<boolean> => {
    const ca =
      (await readIfThere(join(layout.tls, 'server-ca.crt'))) ??
      (await readIfThere(join(layout.agent, 'server-ca.crt')))
    if (ca === undefined) return false
    return (await askLocal({ url: `${serverUrl(address)}/ping`, ca, isAnyName: true }))?.status === 200
  }
  return createApiAddress(
    {
      ...components,
      isApiReady: async () => (await api.ask('server', { path: '/readyz' }))?.status === 200,
      answersAt,
    },
    { ...config, directory: join(root, '/run/muster/api-address') },
  )
}
