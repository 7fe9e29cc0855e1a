import { type KeyObject, sign } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { gateway } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { labSigningKey } from '../../../src/lab/machine/lab-image.ts'
import { run } from '../../../src/lab/run.ts'
import { startRegistry, type TestRegistry } from '../../support/registry.ts'

export interface LabRegistry extends TestRegistry {
  /** Signs the lab image in a directory, and pushes it. */
  push(image: string, reference: string, key?: KeyObject): Promise<void>
}

/** The words that run a command at the gateway of a lab's LAN. */
export function atGateway({ state: { init, rootless } }: Lab): readonly string[] {
  return [
    'nsenter',
    `--target=${init.pid}`,
    '--net',
    ...(rootless ? ['--user', '--preserve-credentials'] : []),
  ]
}

/** A real registry at the gateway, to which all hosts can log in. */
export async function registryFor(lab: Lab): Promise<LabRegistry> {
  const enter = atGateway(lab)
  const registry = await startRegistry({ address: gateway.address4, enter })
  for (const { root } of lab.hosts) {
    mkdirSync(join(root, 'etc/rancher/k3s'), { recursive: true })
    writeFileSync(join(root, 'etc/rancher/k3s/registries.yaml'), registry.registriesYaml('/etc/registry.crt'))
    writeFileSync(join(root, 'etc/registry.crt'), registry.certificate)
  }
  const push: LabRegistry['push'] = async (image, reference, key = labSigningKey) => {
    writeFileSync(join(image, '../signing.key'), key.export({ type: 'pkcs8', format: 'pem' }))
    writeFileSync(join(image, 'manifest.sig'), sign(null, readFileSync(join(image, 'manifest.json')), key))
    const environment = { ...process.env, DOCKER_CONFIG: registry.dockerConfig }
    const pushed = await run([...enter, ...lab.state.program, 'image', 'push', reference, '--image', image], {
      environment,
    })
    expect(pushed, pushed.stderr).toMatchObject({ code: 0 })
  }
  return { ...registry, push }
}
