import { notAdopted } from '../../../apps/adoption.ts'
import { holdsData } from '../../../apps/edits.ts'
import { idOf, isHook, isTest, type Rendered, titleOf } from '../../../apps/objects.ts'
import { requiredSecrets } from '../../../apps/pod-needs.ts'
import type { AppPorts, Helm, PartPlan, PartRequest } from '../../../apps/ports.ts'
import { type AppRecord, type Deployment } from '../../../apps/record.ts'
import { type AppBlob, type AppPart, type AppRelease, refused } from '../../../apps/release.ts'
import type { AppSecrets } from '../../../apps/secrets.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { listed } from '../../../core/status/phrases.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Library } from './library.ts'
import { architectureOf, type Situated } from './situation.ts'

export interface CheckInit extends Situated, Pick<AppPorts, 'helm' | 'workloads'>, Uses<'facts'> {
  readonly library: Pick<Library, 'get' | 'index' | 'verify' | 'pathOf'>
}

export interface CheckedPart extends PartPlan {
  readonly part: AppPart
  /** It takes over a Helm release, or other objects that may be serving. */
  readonly isTakenOver: boolean
}

/** The Helm of a release, after its program and charts have been fetched and verified. */
export async function helmOf(
  { library, helm, facts }: CheckInit,
  id: Hash,
  { namespaces }: AppRecord,
  signal: AbortSignal,
): Promise<Helm> {
  const tools = (release: AppRelease): readonly AppBlob[] =>
    [release.helm[architectureOf(facts)] ?? [], release.parts.map(({ chart }) => chart)].flat()
  await library.verify(tools(await library.index(id)))
  return helm(await library.get(id, tools, { signal }), namespaces, library.pathOf, signal)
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

export async function requestOf(
  part: AppPart,
  record: AppRecord,
  deployment: Deployment,
  isRollback = record.isRollback,
): Promise<PartRequest> {
  const { values, secrets } = deployment
  const request = { part, values: values[part.name] ?? '', secrets, isRollback }
  if (secrets === '') return request
  const { secretDigests } = await import('../../../apps/secrets.ts')
  // The first key stays when others are added, so only a new value changes a digest.
  return {
    ...request,
    secretDigests: secretDigests(await secretsOf(record, deployment), record.secretsKeys[0]!),
  }
}

/** The site's Secrets that the wanted version drops. A rollback drops none: its version may have had one from elsewhere. */
export async function droppedSecrets(record: AppRecord): Promise<readonly string[]> {
  const { running, wanted, isRollback } = record
  if (wanted === null || isRollback) return []
  const [before, after] = [
    await secretsOf(record, running).catch(() => ({})),
    await secretsOf(record, wanted),
  ]
  return Object.keys(before).filter((name) => !Object.hasOwn(after, name))
}

/** Plans the wanted release with the site's values. Changes nothing. Throws ERR_APP_REFUSED if it cannot run here. */
export async function check(
  init: CheckInit,
  record: AppRecord,
  wanted: Deployment,
  signal: AbortSignal,
  report?: PartRequest['report'],
): Promise<readonly CheckedPart[]> {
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
  await init.workloads.secrets.check(release.namespace, secrets)
  if (release.parts.length === 0) return []
  const helm = await helmOf(init, release.id, record, signal)
  const parts: CheckedPart[] = []
  let isPreceded = !sameData(secrets, await secretsOf(record, record.running).catch(() => ({})))
  for (const part of release.parts) {
    const isForeign = !record.installed.includes(part.name) && (await helm.state(part.name)).exists
    if (isForeign && !release.adopts)
      throw notAdopted([{ kind: 'the Helm release', name: `${release.namespace}/${part.name}` }])
    const plan = await helm.plan({ ...(await requestOf(part, record, wanted)), report }, isPreceded)
    parts.push({ ...plan, part, isTakenOver: isForeign || plan.foreign.some((each) => !holdsData(each)) })
    isPreceded ||= plan.changes.length > 0
  }
  const hasSeveralParts = record.installed.some((name) => release.parts.some((part) => part.name !== name))
  if (hasSeveralParts) await checkOwners(helm, record, parts)
  const taken = parts.flatMap((each) => each.foreign)
  if (taken.length > 0 && !release.adopts) throw notAdopted(taken)
  const leaving = await droppedSecrets(record)
  const objects = parts.flatMap((each) => each.objects).filter((each) => !isTest(each))
  if (objects.some(mayCreateSecrets)) return parts
  for (const object of objects) {
    for (const name of new Set(requiredSecrets(object))) {
      const isProvided =
        Object.hasOwn(secrets, name) || objects.some((each) => each.kind === 'Secret' && each.name === name)
      if (
        !isProvided &&
        (leaving.includes(name) ||
          !(await init.workloads.secrets.has(object.namespace || release.namespace, name)))
      )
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

/** Helm refuses an object of another part halfway through the change, or adopts it and then prunes it with that part. */
async function checkOwners(
  helm: Helm,
  { installed, namespace }: AppRecord,
  parts: readonly CheckedPart[],
): Promise<void> {
  for (const owner of installed) {
    const owned = new Set((await helm.manifest(owner)).map((each) => idOf(each, namespace)))
    for (const { part, objects } of parts.filter((each) => each.part.name !== owner)) {
      const moved = objects.find((each) => owned.has(idOf(each, namespace)))
      if (moved !== undefined)
        throw refused(
          `${titleOf(moved)} cannot move from the part ${owner} to ${part.name}. Leave it there, or rename it`,
        )
    }
  }
}

/** Where the parts may have volumes. Charts often put roles into the namespaces of others. */
export function namespacesOf(parts: readonly CheckedPart[]): readonly string[] {
  return parts
    .flatMap(({ objects }) => objects)
    .flatMap(({ apiVersion, namespace }) =>
      namespace === '' || apiVersion.startsWith('rbac.') ? [] : namespace,
    )
}
