import { isHook, isTest, type Rendered, requiredSecrets, titleOf } from '../../../apps/objects.ts'
import type { AppPorts, Helm } from '../../../apps/ports.ts'
import { isOwnNamespace, postRender } from '../../../apps/post-render.ts'
import { type AppRecord, type Deployment } from '../../../apps/record.ts'
import { type AppBlob, type AppPart, type AppRelease, refused } from '../../../apps/release.ts'
import type { AppSecrets } from '../../../apps/secrets.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { listed } from '../../../core/status/phrases.ts'
import { hasCode } from '../../../errors/index.ts'
import type { Uses } from '../../runtime/feature.ts'
import { causeOf } from './faults.ts'
import type { Library } from './library.ts'
import { architectureOf, type Situated } from './situation.ts'

export interface CheckInit extends Situated, Pick<AppPorts, 'helm' | 'workloads'>, Uses<'facts'> {
  readonly library: Pick<Library, 'get' | 'index' | 'verify' | 'pathOf'>
}

export interface RenderedPart {
  readonly part: AppPart
  readonly objects: readonly Rendered[]
  /** CRDs and the namespace, which Helm does not upgrade. */
  readonly prerequisites: readonly Rendered[]
}

/** The Helm of a release, after its program and charts have been fetched and verified. */
export async function helmOf(
  { library, helm, facts }: CheckInit,
  id: Hash,
  signal: AbortSignal,
): Promise<Helm> {
  const tools = (release: AppRelease): readonly AppBlob[] =>
    [release.helm[architectureOf(facts)] ?? [], release.parts.map(({ chart }) => chart)].flat()
  await library.verify(tools(await library.index(id)))
  return helm(await library.get(id, tools, { signal }), library.pathOf, signal)
}

export async function secretsOf(
  { secretsKeys }: AppRecord,
  deployment: Deployment | null,
): Promise<AppSecrets> {
  return deployment?.secrets
    ? (await import('../../../apps/secrets.ts')).openSecrets(deployment.secrets, secretsKeys)
    : {}
}

/** Hides the secrets of the wanted and the running version. */
export async function scrubberOf(record: AppRecord): Promise<(text: string) => string> {
  const { withoutSecrets } = await import('../../../apps/secrets.ts')
  const all = await Promise.all(
    [record.wanted, record.running].map((each) => secretsOf(record, each).catch(() => ({}))),
  )
  return (text) => all.reduce<string>(withoutSecrets, text)
}

export async function renderParts(
  { workloads }: CheckInit,
  release: AppRelease,
  { wanted: { values }, installed }: AppRecord & { readonly wanted: Deployment },
  helm: () => Promise<Helm>,
): Promise<readonly RenderedPart[]> {
  const rendered: RenderedPart[] = []
  for (const part of release.parts) {
    const { objects, crds } = await (
      await helm()
    ).render(part, values[part.name] ?? '', await workloads.kubeVersion(), installed.includes(part.name))
    const prerequisites = [...crds, ...objects.filter((each) => isOwnNamespace(each, release.namespace))]
    try {
      rendered.push({
        part,
        prerequisites,
        objects: postRender(objects, { ...release, isTested: part.isTested }),
      })
    } catch (error) {
      throw hasCode(error, 'ERR_APP_REFUSED') ? error : refused(causeOf(error))
    }
  }
  return rendered
}

/** Renders the wanted release with the site's values. Changes nothing. Throws ERR_APP_REFUSED if it cannot run here. */
export async function check(
  init: CheckInit,
  record: AppRecord,
  wanted: Deployment,
  signal: AbortSignal,
): Promise<readonly RenderedPart[]> {
  const release = await init.library.index(wanted.release)
  const foreign =
    init
      .situation()
      ?.nodes.filter(
        ({ runsPods, architecture }) => runsPods && !release.architectures.includes(architecture),
      ) ?? []
  if (foreign[0] !== undefined)
    throw refused(
      `it is not built for ${listed(foreign.map(({ name }) => name))}. Add ${foreign[0].architecture} to its \`architectures\``,
    )
  const secrets = await secretsOf(record, wanted)
  let helm: Promise<Helm> | undefined
  const parts = await renderParts(
    init,
    release,
    { ...record, wanted },
    () => (helm ??= helmOf(init, release.id, signal)),
  )
  const hasSeveralParts = record.installed.some((name) => release.parts.some((part) => part.name !== name))
  if (helm !== undefined && hasSeveralParts) await checkOwners(await helm, record, parts)
  const objects = parts.flatMap((each) => each.objects).filter((each) => !isTest(each))
  if (objects.some(mayCreateSecrets)) return parts
  for (const object of objects) {
    for (const name of new Set(requiredSecrets(object))) {
      const isProvided =
        Object.hasOwn(secrets, name) || objects.some((each) => each.kind === 'Secret' && each.name === name)
      if (!isProvided && !(await init.workloads.hasSecret(object.namespace || release.namespace, name)))
        throw refused(
          `${titleOf(object)} needs the Secret ${name}. Add it with \`muster app secret ${release.name} ${name}\``,
        )
    }
  }
  return parts
}

/** Through a controller, or by its own rights. A missing Secret then shows only when its pod fails. */
function mayCreateSecrets(object: Rendered): boolean {
  const isCustom = /\..*\//.test(object.apiVersion) && !/(k8s|traefik)\.io\//.test(object.apiVersion)
  return (
    isCustom || object.kind.endsWith('RoleBinding') || (isHook(object) && object.kind === 'ServiceAccount')
  )
}

/** The objects of an installed part. */
export async function objectsOf(helm: Helm, part: string): Promise<readonly Rendered[]> {
  const { revision } = await helm.state(part)
  return revision === 0 ? [] : helm.manifest(part, revision)
}

/** Helm refuses an object of another part halfway through the change, or adopts it and then prunes it with that part. */
async function checkOwners(
  helm: Helm,
  { installed, namespace }: AppRecord,
  parts: readonly RenderedPart[],
): Promise<void> {
  const idOf = (object: Rendered): string => `${titleOf(object)} ${object.namespace || namespace}`
  for (const owner of installed) {
    const owned = new Set((await objectsOf(helm, owner)).map(idOf))
    for (const { part, objects } of parts.filter((each) => each.part.name !== owner)) {
      const moved = objects.find((each) => owned.has(idOf(each)))
      if (moved !== undefined)
        throw refused(
          `${titleOf(moved)} cannot move from the part ${owner} to ${part.name}. Leave it there, or rename it`,
        )
    }
  }
}

/** Where the parts may have volumes. Charts often put roles into the namespaces of others. */
export function namespacesOf(parts: readonly RenderedPart[]): readonly string[] {
  return parts
    .flatMap(({ objects }) => objects)
    .flatMap(({ apiVersion, namespace }) =>
      namespace === '' || apiVersion.startsWith('rbac.') ? [] : namespace,
    )
}
