import { readdir, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { chartOf } from '../../apps/chart.ts'
import { appLimits } from '../../apps/limits.ts'
import { documentsIn, jsonOf, type Rendered } from '../../apps/objects.ts'
import { type AppPart, megabytes, type PartOptions } from '../../apps/release.ts'
import type { PartFile } from '../../config/app-file.ts'
import { parseJson } from '../../core/model/json.ts'
import { unlessMissing } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { findProgram } from './helm-programs.ts'
import { packaged } from './build-chart.ts'
import { addBytes, type Build, type BuildTools, cannotBuild, output } from './build-context.ts'

/** Turns a part into a chart with all its dependencies. Throws ERR_APP_BUILD. */
export async function buildPart(
  part: PartFile,
  version: string,
  tools: BuildTools,
  build: Build,
): Promise<AppPart> {
  const { name, chart, manifests, kustomization = '' } = part
  const archive =
    chart === undefined
      ? chartOf(
          name,
          version,
          await objectsIn(
            await (manifests === undefined
              ? kustomized(kustomization, build)
              : manifestsIn(resolve(build.directory, manifests))),
            tools,
          ),
        )
      : await packaged({ ...part, chart }, tools, build)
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
    ...optionsOf(part),
  }
}

/** Only those that are set, so that a release without any keeps its id. */
function optionsOf(part: PartFile): PartOptions {
  const all: Required<PartOptions> = {
    skipsWait: !part.wait,
    skipsHooks: part.no_hooks,
    skipsCrds: part.skip_crds,
    skipsSchema: part.skip_schema_validation,
    skipsValidation: !part.validate,
    isClientSide: !part.server_side,
    recreates: part.force,
  }
  return Object.fromEntries(Object.entries(all).filter(([, isSet]) => isSet))
}

export function valuesIn(paths: readonly string[], { directory }: Build): readonly string[] {
  return paths.map((path) => readSavedText(resolve(directory, path)))
}

async function manifestsIn(path: string): Promise<readonly Source[]> {
  const found = await unlessMissing(stat(path))
  if (found === undefined) throw cannotBuild(`${path} does not exist`)
  const names = found.isFile()
    ? ['']
    : (await readdir(path, { recursive: true })).filter(
        (name) => /\.(ya?ml|json)$/.test(name) && !/(^|[/\\])\./.test(name),
      )
  if (names.some((name) => /^kustomization\.ya?ml$/.test(name)))
    throw cannotBuild(`${path} is a kustomization: name it with \`kustomization\``)
  if (names.length === 0) throw cannotBuild(`${path} has no manifests`)
  return names.toSorted().map((name) => ({ name: join(path, name), text: readSavedText(join(path, name)) }))
}

async function kustomized(directory: string, build: Build): Promise<readonly Source[]> {
  const [kustomize, kubectl] = [findProgram('kustomize', build), findProgram('kubectl', build)]
  const command = kustomize ? [kustomize, 'build'] : kubectl && [kubectl, 'kustomize']
  if (!command) throw cannotBuild('a kustomization needs kustomize or kubectl in the PATH')
  return [{ name: directory, text: await output([...command, resolve(build.directory, directory)], build) }]
}

interface Source {
  readonly name: string
  readonly text: string
}

async function objectsIn(sources: readonly Source[], { renderer }: BuildTools): Promise<readonly Rendered[]> {
  const documents = sources.flatMap(({ name, text }) => {
    // JSON has escapes that Helm's YAML lacks.
    const json = parseJson(text)
    return (json === undefined ? documentsIn(text) : [jsonOf(json)]).map((each) => ({ name, text: each }))
  })
  const read = await renderer.readEach(
    documents.map(({ text }) => text),
    (at) => documents[at]!.name,
  )
  const lacking = read.findIndex((objects) =>
    objects.some(({ apiVersion, kind, name }) => !apiVersion || !kind || !name),
  )
  if (lacking !== -1)
    throw cannotBuild(`${documents[lacking]!.name}: an object lacks apiVersion, kind or metadata.name`)
  if (read.flat().length === 0) throw cannotBuild(`${sources[0]!.name} has no manifests`)
  return read.flat()
}
