// Says what a bundle contains: licence notices for people, and an SBOM for scanners.
import { globSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { repository } from '../../src/os/image/kit.ts'
import { type Component, musterComponent, npmComponent } from '../../src/os/image/sbom/components.ts'
import { encodeSbom } from '../../src/os/image/sbom/spdx.ts'
import { version } from '../../src/version.ts'

export const noticesFile = 'NOTICES'

/** The directories of the npm packages that these modules belong to. */
export function packagesOf(modules: readonly string[]): readonly string[] {
  return [...new Set(modules.flatMap((id) => /^\/(.*\/)?node_modules\/(@[^/]+\/)?[^/]+/.exec(id)?.[0] ?? []))]
}

/** muster's licence, and that of each npm package in these directories. Throws if one has none. */
export function noticesOf(packages: readonly string[]): string {
  const own = `muster ${version} (Apache-2.0)\n\n${readFileSync(join(repository, 'LICENSE'), 'utf8')}`
  return [own, ...new Set(packages.map(noticeOf).toSorted())].join(`\n${'='.repeat(80)}\n`)
}

function noticeOf(directory: string): string {
  const { name, version: itsVersion, licence = 'see below' } = npmComponent(directory)
  const read = (pattern: RegExp): string[] =>
    globSync(['*', 'vendor/*/*'], { cwd: directory })
      .filter((file) => pattern.test(basename(file)))
      .toSorted()
      .map((file) => readFileSync(join(directory, file), 'utf8').trim())
  const texts = read(/^(licen[cs]e|copying|notice|copyrightnotice)([.-]|$)/i)
  if (texts.length === 0 && licence.replaceAll(/[()]/g, '').split(' OR ').includes('Apache-2.0'))
    texts.push('Used under the Apache License 2.0, whose text begins this file.')
  if (texts.length === 0)
    texts.push(
      ...read(/^readme/i).flatMap((text) => /Copyright[^]*Permission is hereby[^]*/.exec(text)?.[0] ?? []),
    )
  if (texts.length === 0) throw new Error(`${name} (${licence}) has no licence text, so it cannot be bundled`)
  return `${name} ${itsVersion} (${licence})\n\n${texts.join('\n\n')}\n`
}

export function programSbom(components: readonly Component[], epochSeconds: number): Buffer {
  return encodeSbom({ version, components: [musterComponent(version), ...components], epochSeconds })
}
