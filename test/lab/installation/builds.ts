// Proves that the forms which bring their own Node build an image without a checkout, and that muster runs in it. The
// first build creates the signing key outside the cache, and the next one keeps it.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { expect } from 'vitest'
import { imageCache } from '../../../src/os/image/kit.ts'
import { defaultRecipe } from '../../../src/os/image/packages.ts'
import { signingKey } from '../../../src/os/image/signing.ts'
import { provideBase } from '../../../src/os/image/stages/base.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { version } from '../../../src/version.ts'

/** Those of the emulated machines, whose root is usually cached. */
const packages = ['etcd-client', 'etcd-server', 'openssl']

/** @param built the directory with the Debian package and the executable */
export async function checkImageBuilds(built: string): Promise<void> {
  using home = scratchDirectory(join(tmpdir(), 'muster-forms-'))
  const at = (name: string): string => join(home.path, name)
  const env = { HOME: home.path, PATH: '/usr/bin:/bin' }
  const shell = (script: string): string =>
    execFileSync('sh', ['-ec', script], { cwd: home.path, env, encoding: 'utf8' })
  const recipe = { ...defaultRecipe, firmware: false }
  const root = dirname(await provideBase(imageCache, recipe, packages, { say: console.log }))
  mkdirSync(at('.cache/muster/image'), { recursive: true })
  symlinkSync(root, at(`.cache/muster/image/${basename(root)}`))
  shell(`dpkg-deb --extract '${built}'/muster_*.deb deb`)

  const trusted = [
    `'${built}'/muster-*-linux-*64`,
    'deb/usr/lib/muster/node deb/usr/lib/muster/muster.js',
  ].map((muster) => {
    shell(`${muster} image build --firmware none --packages ${packages.join(',')} --compression 1 --out out
rm -rf root; unsquashfs -d root out/image/root.img usr/bin/node usr/lib/muster`)
    const inImage = `cd root/usr/lib/muster; ../../bin/node -r koffi muster.js version`
    expect(shell(inImage)).toContain(`muster ${version}`)
    expect(readFileSync(at('out/image/sbom.spdx.json'), 'utf8')).toContain('pkg:generic/node@')
    return shell('cat root/usr/lib/muster/image-keys/*')
  })
  const { publicPem } = signingKey(at('.config/muster/signing.key'), false)
  expect(trusted).toEqual([publicPem, publicPem])
}
