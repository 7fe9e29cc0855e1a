// Proves push and pull against Debian's docker-registry with TLS and a password. test/vm/any-linux.vm.ts has cosign.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pipeline } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { architectureOfMachine } from '../../../src/os/install/machine-facts.ts'
import { pushImage } from '../../../src/os/install/push-image.ts'
import { openInRegistry } from '../../../src/os/install/registries.ts'
import { parseReference } from '../../../src/os/registry/reference.ts'
import { Repository } from '../../../src/os/registry/repository.ts'
import { blobOf, Uploader } from '../../../src/os/registry/uploader.ts'
import { collect } from '../../../src/os/releases/offer.ts'
import { closing } from '../../../src/system/disposable.ts'
import { BadLink } from '../../support/bad-link.ts'
import type { TestRegistry } from '../../support/registry.ts'
import { hasRegistry, startRegistry } from '../../support/registry.ts'
import { skipNote } from '../../support/skip-note.ts'
import { fakeImage } from '../install/support/fake-image.ts'
import { imageKey, plainAccess, writeImage } from './mock.ts'

const image = fakeImage({ version: '1', architecture: architectureOfMachine() })

describe.skipIf(!hasRegistry)(
  `docker-registry${skipNote(hasRegistry ? '' : 'needs docker-registry')}`,
  () => {
    let registry: TestRegistry
    let root = ''
    let name = ''
    const write = (path: string, text: string): string => {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), text)
      return join(root, path)
    }

    beforeAll(async () => {
      registry = await startRegistry({ seenAs: 'registry.invalid' })
      root = mkdtempSync(join(tmpdir(), 'muster-pushed-'))
      name = `oci:${registry.host}/site/os:1`
      vi.stubEnv('DOCKER_CONFIG', registry.dockerConfig)
      await pushImage({ root, source: `dir:${writeImage(root, image)}`, destination: name, key: imageKey })
    })
    afterAll(async () => {
      vi.unstubAllEnvs()
      rmSync(root, { recursive: true })
      await registry[Symbol.asyncDispose]()
    })

    it('takes a blob in chunks after its upload has broken, and again after a chunk has', async () => {
      const link = new BadLink(Number(registry.host.split(':')[1]), { breaksAt: [1e6, 6e6] })
      await using entrance = await link.listen()
      const access = {
        ...plainAccess,
        patience: { ...plainAccess.patience!, pausesMs: [100, 100, 100] },
        credentialsOf: async () => registry.login,
        tlsOf: async () => ({ authorities: [registry.certificate] }),
      }
      const [reference, content] = [parseReference(`oci:${entrance.host}/large`), randomBytes(9e6)]
      await using uploader = closing(new Uploader(reference, { access }))
      await using repository = closing(new Repository(reference, { access }))
      expect(content.equals(await repository.read(await uploader.putBlob(blobOf('', content))))).toBe(true)
      expect(registry.requests().filter(({ method }) => method === 'PATCH').length).toBeGreaterThanOrEqual(4)
    })

    it('serves a node by its registries.yaml, through the proxy of its k3s', async () => {
      const path = 'etc/rancher/k3s/registries.yaml'
      const seen = name.replace(registry.host, registry.seenHost)
      await using proxy = createServer().on('connect', (_, client) => {
        client.write('HTTP/1.1 200 OK\r\n\r\n')
        pipeline(client, connect(Number(registry.host.split(':')[1]), '127.0.0.1'), client, () => undefined)
      })
      await once(proxy.listen(0, '127.0.0.1'), 'listening')
      const env = `HTTPS_PROXY: "http://127.0.0.1:${(proxy.address() as AddressInfo).port}"`
      for (const variable of ['HTTPS_PROXY', 'https_proxy', 'NO_PROXY', 'no_proxy'])
        vi.stubEnv(variable, undefined)
      write('etc/muster/site.yaml', `#cloud-config\nk3s:\n  env: { ${env} }\n`)
      write('run/muster/boot.json', '{}')
      write('etc/ca.crt', registry.certificate)
      await expect(openInRegistry(seen, { root })).rejects.toThrow('self-signed certificate')
      write(path, registry.registriesYaml('/etc/ca.crt').replace(registry.login.password, 'wrong'))
      await expect(openInRegistry(seen, { root })).rejects.toMatchObject({ code: 'ERR_REGISTRY_DENIED' })
      write(path, registry.registriesYaml('/etc/ca.crt'))
      const source = await openInRegistry(seen, { root })
      const part = await collect(source.open('root.img', { offset: 5, bytes: 9_000 }))
      expect(Buffer.compare(part, image.root.subarray(5, 9_005))).toBe(0)
      await source.close()
    })
  },
)
