import { cp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { basename, join, parse, relative, resolve } from 'node:path'
import type { PartFile } from '../../config/app-file.ts'
import { fieldsOf, itemsOf, textOf } from '../../core/model/json.ts'
import { hasCode } from '../../errors/index.ts'
import { scratchDirectory } from '../../system/disposable.ts'
import { exists, namesIn, unlessMissing } from '../../system/files.ts'
import { isLoopback } from '../../system/proxy.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { type Build, type BuildTools, cannotBuild, output } from './build-context.ts'

interface Packaging extends BuildTools {
  readonly part: PartFile
  readonly build: Build
  /** Holds copies of the user's charts, each at its own path below this. */
  readonly mirror: string
}

/** The archive of a part's chart, with all its dependencies. Throws ERR_APP_BUILD. */
export async function packaged(
  part: PartFile & { readonly chart: string },
  tools: BuildTools,
  build: Build,
): Promise<Buffer> {
  const { chart, repo, version } = part
  using out = scratchDirectory(join(build.scratch, 'chart-'))
  using mirror = scratchDirectory(join(build.scratch, 'source-'))
  const packaging = { ...tools, part, build, mirror: mirror.path }
  const path = resolve(build.directory, chart)
  const local = repo === undefined ? await unlessMissing(stat(path)) : undefined
  if (local?.isFile()) return readFile(path)
  if (local !== undefined) {
    const complete = await withDependencies(path, packaging, [])
    await output([tools.program, 'package', complete, '--destination', out.path], build)
  } else if (repo === undefined && /^[./]|^[^/]*$/.test(chart))
    throw cannotBuild(`the chart ${path} does not exist`)
  else {
    const isInRegistry = repo?.startsWith('oci://') === true
    const source = isInRegistry ? `${repo.replace(/\/+$/, '')}/${chart}` : chart
    const from = [
      ...(repo && !isInRegistry ? ['--repo', repo] : []),
      ...(version ? ['--version', version] : []),
    ]
    await download(['pull', source, '--destination', out.path, ...from], [source], packaging)
  }
  return await readFile(join(out.path, (await readdir(out.path))[0]!))
}

/** As for images, a registry on loopback may speak plain HTTP. */
async function download(
  words: readonly string[],
  sources: readonly string[],
  { program, part, build }: Packaging,
): Promise<void> {
  const urls = sources.flatMap((each) => (each.startsWith('oci://') && URL.parse(each)) || [])
  await output([program, ...words, `--plain-http=${part.plain_http}`], build).catch((error: unknown) => {
    if (part.plain_http || urls.length === 0 || !urls.every(isLoopback) || !hasCode(error, 'ERR_APP_BUILD'))
      throw error
    return output([program, ...words, '--plain-http'], build)
  })
}

/**
 * Returns a directory with the chart and its dependencies. They go into a copy, because in the user's own `charts/` they
 * would be outdated by a later build. @param above the charts that depend on this one
 */
async function withDependencies(
  path: string,
  packaging: Packaging,
  above: readonly string[],
): Promise<string> {
  const { program, renderer, build, mirror } = packaging
  if (above.includes(path)) throw cannotBuild(`the chart ${path} depends on itself`)
  const file = join(
    path,
    (await exists(join(path, 'requirements.yaml'))) ? 'requirements.yaml' : 'Chart.yaml',
  )
  const [described] = (await exists(file)) ? await renderer.read(readSavedText(file), file) : []
  const dependencies = itemsOf(described?.fields['dependencies'])
    .map(fieldsOf)
    .map(({ name, repository }) => ({ name: String(name), source: textOf(repository) ?? '' }))
    .filter(({ source }) => source !== '')
  if (above.length === 0 && dependencies.length === 0) return path
  const copy = join(mirror, relative(parse(path).root, path))
  await cp(path, copy, { recursive: true, dereference: true, filter: (each) => basename(each) !== '.git' })
  const charts = join(copy, 'charts')
  for (const { name, source } of dependencies.filter((each) => each.source.startsWith('file://'))) {
    const from = resolve(path, source.slice('file://'.length))
    // A published chart names directories that only its author has.
    if (!(await exists(from))) continue
    const complete = await withDependencies(from, packaging, [...above, path])
    for (const entry of await namesIn(charts))
      if (entry.startsWith(name) && /^-v?\d.*\.tgz$/.test(entry.slice(name.length)))
        await rm(join(charts, entry))
    if (complete !== join(charts, name)) {
      await output([program, 'package', complete, '--destination', charts], build)
      await rm(join(charts, name), { recursive: true, force: true })
    }
  }
  const listing = await output([program, 'dependency', 'list', copy], build)
  if (/\t(missing|wrong version)\s*$/m.test(listing))
    await download(
      ['dependency', 'build', copy],
      dependencies.map(({ source }) => source),
      packaging,
    )
  return copy
}
