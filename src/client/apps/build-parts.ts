import { readdir, readFile, stat } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { chartOf } from '../../apps/chart.ts'
import { helmError } from '../../apps/helm.ts'
import { appLimits } from '../../apps/limits.ts'
import { parseObjects, type Rendered } from '../../apps/objects.ts'
import { type AppPart, megabytes } from '../../apps/release.ts'
import { runProgram } from '../../components/app-tools.ts'
import type { PartFile } from '../../config/app-file.ts'
import { messageOf } from '../../errors/index.ts'
import { scratchDirectory } from '../../system/disposable.ts'
import { unlessMissing } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { findProgram } from './helm-programs.ts'
import { addBytes, type Build, cannotBuild } from './build-context.ts'

/** Turns a part into a chart with all its dependencies. Throws ERR_APP_BUILD. */
export async function buildPart(
  part: PartFile,
  version: string,
  helm: string,
  build: Build,
): Promise<AppPart> {
  const { name, chart, manifests, kustomization = '' } = part
  const archive =
    chart === undefined
      ? chartOf(
          name,
          version,
          await (manifests === undefined
            ? kustomized(kustomization, build)
            : manifestsIn(resolve(build.directory, manifests))),
        )
      : await packaged({ ...part, chart }, helm, build)
  if (archive.length > appLimits.chartBytes)
    build.say(
      `warning: the chart of ${name} has ${megabytes(archive.length)}, and may not fit into the Secret of 1 MiB in which Helm records it`,
    )
  return {
    name,
    chart: await addBytes(build, archive),
    values: valuesIn(part.values, build),
    apiVersions: part.api_versions,
    isTested: part.test,
  }
}

export function valuesIn(paths: readonly string[], { directory }: Build): readonly string[] {
  return paths.map((path) => readSavedText(resolve(directory, path)))
}

async function packaged(
  { chart, repo, version }: PartFile & { readonly chart: string },
  helm: string,
  build: Build,
): Promise<Buffer> {
  using out = scratchDirectory(join(build.scratch, 'chart-'))
  const path = resolve(build.directory, chart)
  const local = repo === undefined ? await unlessMissing(stat(path)) : undefined
  const run = (...words: readonly string[]): Promise<string> => output([helm, ...words], build)
  if (local?.isFile()) return readFile(path)
  if (local !== undefined)
    await run('package', path, '--destination', out.path).catch(async (error: unknown) => {
      if (!messageOf(error).includes('missing in charts/')) throw error
      await run('dependency', 'build', path)
      await run('package', path, '--destination', out.path)
    })
  else if (repo === undefined && /^[./]|^[^/]*$/.test(chart))
    throw cannotBuild(`the chart ${path} does not exist`)
  else
    await run(
      'pull',
      chart,
      '--destination',
      out.path,
      ...(repo ? ['--repo', repo] : []),
      ...(version ? ['--version', version] : []),
    )
  return await readFile(join(out.path, (await readdir(out.path))[0]!))
}

async function manifestsIn(path: string): Promise<readonly Rendered[]> {
  const found = await unlessMissing(stat(path))
  if (found === undefined) throw cannotBuild(`${path} does not exist`)
  const names = found.isFile()
    ? ['']
    : (await readdir(path, { recursive: true })).filter(
        (name) => /\.(ya?ml|json)$/.test(name) && !/(^|[/\\])\./.test(name),
      )
  if (names.some((name) => /^kustomization\.ya?ml$/.test(name)))
    throw cannotBuild(`${path} is a kustomization: name it with \`kustomization\``)
  const objects = names
    .toSorted()
    .flatMap((name) => objectsIn(join(path, name), readSavedText(join(path, name))))
  if (objects.length === 0) throw cannotBuild(`${path} has no manifests`)
  return objects
}

async function kustomized(directory: string, build: Build): Promise<readonly Rendered[]> {
  const [kustomize, kubectl] = [findProgram('kustomize', build), findProgram('kubectl', build)]
  const command = kustomize ? [kustomize, 'build'] : kubectl && [kubectl, 'kustomize']
  if (!command) throw cannotBuild('a kustomization needs kustomize or kubectl in the PATH')
  return objectsIn(directory, await output([...command, resolve(build.directory, directory)], build))
}

function objectsIn(source: string, text: string): readonly Rendered[] {
  try {
    const objects = parseObjects(text)
    if (objects.some(({ apiVersion, kind, name }) => !apiVersion || !kind || !name))
      throw new Error('an object lacks apiVersion, kind or metadata.name')
    return objects
  } catch (error) {
    throw cannotBuild(`${source}: ${messageOf(error)}`)
  }
}

async function output(argv: readonly string[], { signal }: Build): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram(argv, {
    signal,
    timeoutMs: 600_000,
    outputBytesMax: 64 * 2 ** 20,
  })
  if (exitCode !== 0)
    throw cannotBuild(`\`${basename(argv[0]!)} ${argv.slice(1, 3).join(' ')}\` failed: ${helmError(stderr)}`)
  return stdout
}
