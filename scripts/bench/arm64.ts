import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildImage } from '../../src/os/image/build.ts'
import { defaultRecipe } from '../../src/os/image/packages.ts'
import { removeTree } from '../../src/os/image/remove-tree.ts'
import type { Architecture } from '../../src/system/architectures.ts'
import type { Figure } from './figures.ts'
import { imageCache } from '../../src/os/image/kit.ts'
import { testImageKey } from '../../test/support/image-key.ts'

/** The root of the emulated machines' tests, so that both use the same cache. */
const root = {
  ...defaultRecipe,
  firmware: false,
  packages: ['etcd-client', 'etcd-server', 'openssl'],
  fresh: false,
}

/** Builds an image for each architecture in turn, from cached roots or with an empty cache. Throws if cached builds differ. */
export async function measureArm64(runs: number, cache: 'cached' | 'empty'): Promise<readonly Figure[]> {
  const pairs: (readonly [Built, Built])[] = []
  // The first pair fills the cache.
  for (let run = cache === 'cached' ? -1 : 0; run < runs; run++)
    pairs.push([await build('x86_64', cache), await build('aarch64', cache)])
  if (cache === 'cached' && new Set(pairs.map(([, { imageId }]) => imageId)).size > 1)
    throw new Error('arm64 builds of one source differ')
  const measured = pairs.slice(-runs)
  const title = cache === 'cached' ? 'image from the cached root' : 'first image'
  return [
    { what: `${title}: amd64`, unit: 's', values: measured.map(([amd64]) => amd64.seconds) },
    { what: `${title}: arm64`, unit: 's', values: measured.map(([, arm64]) => arm64.seconds) },
    {
      what: `${title}: arm64 / amd64`,
      unit: '×',
      goal: { of: 'p50', most: 3 },
      values: measured.map(([amd64, arm64]) => arm64.seconds / amd64.seconds),
    },
  ]
}

interface Built {
  readonly seconds: number
  readonly imageId: string
}

async function build(architecture: Architecture, cache: 'cached' | 'empty'): Promise<Built> {
  const output = mkdtempSync(join(tmpdir(), 'muster-bench-image-'))
  try {
    const begin = performance.now()
    const { manifest } = await buildImage({
      ...{ architecture, root, output, cache: cache === 'cached' ? imageCache : output },
      ...{ version: '1', epoch: 0, compression: 3, kernelArguments: [], trees: [], airgap: [] },
      key: testImageKey(),
      say: (line) => console.error(line),
    })
    return { seconds: (performance.now() - begin) / 1_000, imageId: manifest.imageId }
  } finally {
    removeTree(output)
  }
}
