import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { addSites } from '../../../src/client/fleet/members.ts'
import { newNetwork } from '../../../src/client/operator.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'

it('remembers where a directory is mounted until the site has another target', async () => {
  using scratch = scratchDirectory(join(tmpdir(), 'muster-fleet-'))
  const [config, { token }] = [join(scratch.path, 'site.yaml'), newNetwork({ name: 'shop' })]
  const add = async (target: string, directory?: string): Promise<string | undefined> => {
    writeFileSync(config, `#cloud-config\nmuster: { token: ${token}, backup: { directory: ${target} } }\n`)
    return (await addSites(join(scratch.path, 'fleet.json'), [config], { channels: [], directory }))[0]!
      .directory
  }
  expect(await add('/old', '/mnt/shop')).toBe('/mnt/shop')
  expect(await add('/old')).toBe('/mnt/shop')
  expect(await add('/new')).toBe('/new')
})
