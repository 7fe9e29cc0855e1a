import { expect } from 'vitest'
import { gateway } from '../../../src/lab/addresses.ts'
import { providePodTools } from '../../../src/lab/pod-tools.ts'
import { atGateway } from '../../lab/support/registry.ts'
import type { Owner } from '../../lab/whole/owner.ts'
import { startRegistry } from '../../support/registry.ts'
import { registryHost, registryPort } from './site.ts'

/** Pushes an image to a registry, and has the Rollout object choose it. The object may not be ready before the slow worker is. */
export async function chooseImage(owner: Owner, version: string): Promise<void> {
  await using registry = await startRegistry({
    address: gateway.address4,
    port: registryPort,
    enter: atGateway(owner.lab),
  })
  const image = `${registryHost}/os:${version}`
  const object = {
    apiVersion: 'muster.internal/v1',
    kind: 'Rollout',
    metadata: { name: 'os' },
    spec: { image },
  }
  await owner.on(
    'laptop',
    `PATH=${owner.home}/bin:$PATH:${await providePodTools(console.log)}
    muster iso --base ${owner.home}/${version}/muster.base
    DOCKER_CONFIG=${registry.dockerConfig} muster image push oci:${image} --image out/muster.iso
    muster rollout delegate --repository oci:${registryHost}/os
    muster kubeconfig --wait
    echo '${JSON.stringify(object)}' | kubectl apply -f -
    kubectl wait osrollout/os --for=condition=Ready --timeout=40m`,
  )
  expect(await owner.on('laptop', 'kubectl get osrollout/os -o yaml')).not.toContain('pendingNodes')
}
