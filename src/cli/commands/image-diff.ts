import { existsSync } from 'node:fs'
import { apiVersion } from '../../api/resources.ts'
import type { ImageDiff, ImageSummary, PackageChange } from '../../os/image/diff.ts'
import { closing } from '../../system/disposable.ts'
import { formatTable } from '../../terminal/table.ts'
import { type Command, type Invocation, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'

export const imageDiffCommand: Command = {
  path: ['image', 'diff'],
  summary: 'Show what an upgrade from one image to another changes',
  description: `A and B are ISOs, image directories, or sources such as oci:REGISTRY/REPO:TAG. Compares their manifests, kernel
arguments and SBOMs, but not single files. It does not check signatures.`,
  positionals: [{ name: 'A' }, { name: 'B' }],
  flags: outputFlag,
  examples: ['muster image diff oci:registry.example.com/edge/os:1.0.0 out/muster.iso'],
  run: async (invocation) => {
    const [a = '', b = ''] = invocation.words
    const { diffImages } = await import('../../os/image/diff.ts')
    const diff = diffImages(await summaryOf(a, invocation), await summaryOf(b, invocation))
    const resource = { apiVersion, kind: 'ImageDiff', ...diff } as const
    await printResource(invocation.terminal, formatOf(invocation), resource, () => describe(diff))
  },
}

async function summaryOf(reference: string, { signal, terminal }: Invocation): Promise<ImageSummary> {
  const { summarise } = await import('../../os/image/diff.ts')
  if (existsSync(reference) || !/^[a-z]+:/.test(reference)) {
    const { mediaAsSource, openMedia } = await import('../../os/image/media.ts')
    return summarise(mediaAsSource(openMedia(reference)))
  }
  const { openSource } = await import('../../os/install/open-source.ts')
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  await using source = closing(await openSource(reference, { root: '', signal, say }))
  return await summarise(source)
}

function describe({ from, to, kernelArguments: { added, removed }, packages }: ImageDiff): string {
  const change = (name: string, of: (manifest: typeof from.manifest) => string): string => {
    const [before, after] = [of(from.manifest), of(to.manifest)]
    return `${name.padEnd(18)}${before === after ? `${before} (unchanged)` : `${before} -> ${after}`}\n`
  }
  const words = [...removed.map((word) => `-${word}`), ...added.map((word) => `+${word}`)]
  const head = [
    change('version', ({ version }) => version),
    change('epoch', ({ epoch }) => String(epoch)),
    change('image', ({ imageId }) => imageId.slice(0, 12)),
    change('root', ({ files }) => `${(files['root.img'].bytes / 1e6).toFixed(1)} MB`),
    change('boot loader', ({ files }) => files['loader.efi'].sha256.slice(0, 12)),
    words.length === 0 ? '' : `kernel arguments  ${words.join(' ')}\n`,
  ].join('')
  const without = [from, to].find(({ hasSbom }) => !hasSbom)
  if (without !== undefined) return `${head}\nPackages cannot be compared: ${without.source} has no SBOM.\n`
  if (packages.length === 0) return `${head}\nBoth images have the same packages.\n`
  const table = formatTable<PackageChange>(
    [
      { title: 'PACKAGE', of: ({ name }) => name },
      { title: 'TYPE', of: ({ kind }) => kind },
      { title: 'FROM', of: (each) => each.from ?? '-' },
      { title: 'TO', of: (each) => each.to ?? '-' },
    ],
    packages,
  )
  return `${head}\n${table}`
}
