import { lastAppliedOf } from '../../../apps/adoption.ts'
import { changedFields, changeOf, manualEditsIn } from '../../../apps/diff.ts'
import {
  edited,
  hasClaims,
  holdsData,
  isMarkedKept,
  isOwnNamespace,
  preciousIn,
} from '../../../apps/edits.ts'
import type { HelmProgram, Rendering } from '../../../apps/helm.ts'
import {
  eventsOf,
  type Fields,
  fieldsBelow,
  idOf,
  isCrd,
  isHook,
  type Rendered,
  titleOf,
  without,
} from '../../../apps/objects.ts'
import type { Change, PartPlan, PartRequest } from '../../../apps/ports.ts'
import { type AppPart, type AppRelease, refused } from '../../../apps/release.ts'
import { fieldsOf, itemsOf } from '../../../core/model/json.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { listed } from '../../../core/status/phrases.ts'
import { hasCode } from '../../../errors/index.ts'
import { sha256 } from '../../../system/sha256.ts'
import type { AdminApi } from './admin-api.ts'
import { claimsIn } from './claims.ts'
import { dryRun, isOwnedBy, type Sender, type Trial } from './dry-run.ts'
import { deploymentAnnotation, HelmHistory } from './helm-history.ts'
import { asServed } from './removed-apis.ts'

export interface PartsInit {
  readonly api: AdminApi
  readonly helm: HelmProgram
  readonly release: Pick<AppRelease, 'id' | 'namespace' | 'images' | 'adopts' | 'timeoutSeconds'>
  /** Where the application may have claims. */
  readonly namespaces: readonly string[]
  readonly signal: AbortSignal
}

export interface Plan extends PartPlan {
  /** The Chart.yaml of the next revision. */
  readonly chart: Fields
  /** The revision to which a rollback goes. */
  readonly target: number | undefined
  readonly isInstall: boolean
  readonly trials: readonly Trial[]
  /** The release's namespace, if the chart describes it. */
  readonly ownNamespace: readonly Rendered[]
  /** Objects of the running revision, or of a failed installation, that are to be deleted. */
  readonly pruned: readonly Rendered[]
}

export interface Crds {
  readonly applied: readonly Rendered[]
  /** They belong to another Helm release, such as those of the Traefik of k3s. */
  readonly left: readonly Rendered[]
}

/** Objects between two reports of progress. */
const reportEvery = 250

/** Renders a part with Helm, and asks the API about each object. The check, the diff and the change all use this. */
export class Planner {
  readonly #init: PartsInit
  readonly #history: HelmHistory
  /** By digest. One change reads the same revisions several times. */
  readonly #manifests = new Map<string, readonly Rendered[]>()

  constructor(init: PartsInit) {
    this.#init = init
    this.#history = new HelmHistory(init.api, init.release.namespace)
  }

  /** @param crds those that are not applied yet */
  async plan(request: PartRequest, crds: readonly Rendered[], isPreceded: boolean): Promise<Plan> {
    const { api, release } = this.#init
    const { namespace } = release
    const { part } = request
    const entries = await this.#history.list(part.name)
    const running = await this.#history.running(part.name)
    const last = entries.at(-1)?.status === 'uninstalled' ? undefined : entries.at(-1)
    const recorded = await this.objectsOf(part.name, running || (last?.revision ?? 0))
    const before = await asServed(api, recorded)
    const target = request.isRollback ? await this.#revisionWith(request) : undefined
    const early = await this.#try(crds, undefined)
    const isEarly = isPreceded || early.some(isChanged) || /^(pending-|uninstalling)/.test(last?.status ?? '')
    // Until its record is mended, Helm renders a release with a removed API only as an installation.
    const rendering =
      target === undefined
        ? await this.#render(request, running === 0 || before !== recorded, isEarly)
        : { objects: await this.objectsOf(part.name, target), chart: {} }
    const ownNamespace = rendering.objects.filter((each) => isOwnNamespace(each, namespace))
    const objects =
      target === undefined
        ? without(
            edited(rendering.objects, {
              ...release,
              isTested: part.isTested,
              secretDigests: request.secretDigests,
            }),
            running === 0 && last ? await this.#passwordsIn(rendering.objects) : [],
            namespace,
          )
        : rendering.objects
    const event = running === 0 ? '-install' : '-upgrade'
    const isRun = (hook: Rendered): boolean =>
      !part.skipsHooks && eventsOf(hook).some((each) => each.endsWith(event))
    early.push(...(await this.#try(target === undefined ? ownNamespace : [], undefined)))
    const trials = unsure(
      await this.#try(
        objects.filter((each) => !isHook(each) || isRun(each)),
        part.name,
        request.report,
      ),
      early,
      isPreceded,
    )
    const { owners } = await claimsIn(api, [...new Set([namespace, ...this.#init.namespaces])])
    const sent = trials.filter(({ object }) => !isHook(object))
    const old = new Map(recorded.map((each) => [idOf(each, namespace), each]))
    const foreign = sent
      .filter(
        ({ object, live }) =>
          live && !old.has(idOf(object, namespace)) && !isOwnedBy(live, { namespace, part: part.name }),
      )
      .map(({ object }) => object)
    // A rendering without the cluster may differ from the one that is applied.
    const judged = [...(request.isRollback ? [] : early), ...('name' in rendering.chart ? trials : [])]
    if (!part.skipsValidation)
      for (const trial of judged)
        judge(trial, part, !foreign.includes(trial.object) && mayRecreate(trial, owners, namespace))
    const wasServerSide = running > 0 && (await this.#history.read(part.name, running)).isServerSide
    const dropped = await this.#dropped(
      without(before, [...objects, ...crds, ...ownNamespace], namespace),
      before,
      owners,
    )
    const { annotations, dependencies: _, ...chart } = rendering.chart
    return {
      objects,
      foreign,
      changes: [
        ...early.flatMap((each) => changeIn(each, undefined, true, namespace)),
        ...sent.flatMap((each) =>
          foreign.includes(each.object)
            ? changeIn(each, lastAppliedOf(each.live!), false, namespace)
            : changeIn(each, old.get(idOf(each.object, namespace)), wasServerSide, namespace),
        ),
        ...dropped.map(({ action, object }) => changeOf(action, object, namespace)),
      ],
      chart: {
        ...chart,
        annotations: { ...fieldsOf(annotations), [deploymentAnnotation]: this.#digestOf(request) },
      },
      target,
      isInstall: running === 0,
      trials,
      ownNamespace,
      pruned: dropped.flatMap(({ action, object }) => (action === 'prune' ? object : [])),
    }
  }

  async planRemoval(name: string): Promise<readonly Change[]> {
    const { api, namespaces, release } = this.#init
    const recorded = await this.objectsOf(name, (await this.#history.list(name)).at(-1)?.revision ?? 0)
    const objects = await asServed(api, recorded)
    const dropped = await this.#dropped(objects, objects, (await claimsIn(api, namespaces)).owners)
    return dropped.map(({ action, object }) => changeOf(action, object, release.namespace))
  }

  /** The files in `crds/`, which Helm would create but never upgrade. */
  async crdsOf({ part, values }: PartRequest): Promise<Crds> {
    const { api, helm, release } = this.#init
    const [applied, left]: [Rendered[], Rendered[]] = [[], []]
    if (part.skipsCrds || !(await helm.hasCrds(part))) return { applied, left }
    for (const crd of await helm.crds(part, values, await this.kubeVersion())) {
      const live = release.adopts ? undefined : await api.get(crd, release.namespace)
      const isForeign = live && belongsToAnother(live, { namespace: release.namespace, part: part.name })
      void (isForeign ? left : applied).push(crd)
    }
    return { applied, left }
  }

  /** None for revision 0. */
  async objectsOf(name: string, revision: number): Promise<readonly Rendered[]> {
    if (revision === 0) return []
    const { manifest } = await this.#history.read(name, revision)
    const digest = sha256(manifest)
    const objects = this.#manifests.get(digest) ?? (await this.#init.helm.read(manifest, name))
    this.#manifests.set(digest, objects)
    return objects
  }

  /** Throws ERR_NOT_READY while the API is down. */
  async kubeVersion(): Promise<string> {
    await this.#init.api.send({ path: '/api/v1/namespaces/kube-system' })
    return (await this.#init.api.send<{ gitVersion: string }>({ path: '/version' })).gitVersion
  }

  /** @param isEarly whether the cluster may still lack something that the chart asks for */
  async #render({ part, values }: PartRequest, isInstall: boolean, isEarly: boolean): Promise<Rendering> {
    const { helm } = this.#init
    try {
      return await helm.render(part, values, isInstall)
    } catch (error) {
      if (!hasCode(error, 'ERR_APP_REFUSED')) throw error
      const version = await this.kubeVersion()
      // A second failure, with the API up in between, is no outage.
      if (!isEarly) return helm.render(part, values, isInstall)
      // Some charts refuse an upgrade unless they can look up their passwords.
      const offline = helm
        .template(part, values, version, !isInstall)
        .catch(() => helm.template(part, values, version))
      return { objects: await offline, chart: {} }
    }
  }

  /** The hooks that have made a Secret in a failed installation, with which a volume may be initialised already. */
  async #passwordsIn(objects: readonly Rendered[]): Promise<readonly Rendered[]> {
    const { api, release } = this.#init
    const found: Rendered[] = []
    for (const each of hasClaims(objects) ? objects : [])
      if (each.kind === 'Secret' && isHook(each) && (await api.get(each, release.namespace))) found.push(each)
    return found
  }

  async #try(
    objects: readonly Rendered[],
    part: string | undefined,
    report?: PartRequest['report'],
  ): Promise<Trial[]> {
    const { api, release, signal } = this.#init
    const trials: Trial[] = []
    while (trials.length < objects.length) {
      if (trials.length > 0)
        await report?.(`Checked ${trials.length} of ${objects.length} objects of ${part}.`)
      const batch = await api.survey(
        objects.slice(trials.length, trials.length + reportEvery),
        (each, object) => {
          signal.throwIfAborted()
          return dryRun(each, object, { namespace: release.namespace, ...(part && { part }) })
        },
      )
      trials.push(...batch)
    }
    return trials
  }

  async #dropped(
    objects: readonly Rendered[],
    siblings: readonly Rendered[],
    owners: readonly Rendered[],
  ): Promise<readonly { readonly action: 'keep' | 'prune'; readonly object: Rendered }[]> {
    const { api, release } = this.#init
    const loose = new Set(without(objects, [...preciousIn(siblings), ...owners], release.namespace))
    const lives = await api.survey(objects, (each, object) => each.get(object, release.namespace))
    return objects.flatMap((object, at) => {
      const live = lives[at]
      return live ? { action: loose.has(object) && !isMarkedKept(live) ? 'prune' : 'keep', object } : []
    })
  }

  async #revisionWith(request: PartRequest): Promise<number | undefined> {
    const { name } = request.part
    for (const { revision, status } of (await this.#history.list(name)).toReversed()) {
      const hasRun = status === 'deployed' || status === 'superseded'
      if (hasRun && (await this.#history.read(name, revision)).deployment === this.#digestOf(request))
        return revision
    }
    return undefined
  }

  #digestOf({ values, secrets }: PartRequest): string {
    return sha256(`${this.#init.release.id}\n${secrets}\n${values}`)
  }
}

/** Unless muster has applied it before. */
function belongsToAnother(live: Rendered, sender: Sender): boolean {
  const managers = itemsOf(fieldsOf(live.fields['metadata'])['managedFields'])
  return (
    'meta.helm.sh/release-name' in live.annotations &&
    !isOwnedBy(live, sender) &&
    !managers.some((each) => fieldsOf(each)['manager'] === 'muster')
  )
}

function isChanged({ live, result }: Trial): boolean {
  return !live || !result || !sameData(live.fields['spec'], result.fields['spec'])
}

/** The API has judged a custom resource by a CRD that the change replaces, or an earlier part may bring its kind. */
function unsure(trials: readonly Trial[], early: readonly Trial[], isPreceded: boolean): readonly Trial[] {
  const groups = [...early, ...trials]
    .filter((each) => isCrd(each.object) && isChanged(each))
    .map(({ object }) => `${String(fieldsOf(object.fields['spec'])['group'])}/`)
  return trials.map((trial) => {
    const { object, live, verdict } = trial
    const isOutdated =
      groups.some((group) => object.apiVersion.startsWith(group)) ||
      (isPreceded && object.apiVersion.includes('.'))
    return isOutdated && verdict !== 'accepted' ? { object, live, verdict: 'unknown' } : trial
  })
}

/** Throws ERR_APP_REFUSED if Helm would fail at this object. */
function judge(
  { object, verdict, message, clashingEdits = [] }: Trial,
  part: AppPart,
  isReplaceable: boolean,
): void {
  const refuse = (advice: string): never => {
    throw refused(`Kubernetes refuses ${titleOf(object)}: ${message?.slice(0, 500)}. ${advice}`)
  }
  const set = (option: string): string => `set \`${option}\` for the part ${part.name}`
  if (verdict === 'unknown-kind')
    throw refused(`Kubernetes does not serve ${object.apiVersion}, which ${titleOf(object)} needs`)
  if (clashingEdits.length > 0)
    refuse(
      `That is because of an edit with kubectl, of ${listed(clashingEdits, 3)}. Undo it, or delete the object`,
    )
  if (verdict === 'invalid') refuse(`If only this check is wrong, ${set('validate: false')}`)
  if (verdict === 'lenient' && !part.isClientSide)
    refuse(`To drop such fields as Helm 3 did, ${set('server_side: false')}`)
  if (verdict !== 'immutable') return
  if (!isReplaceable) refuse('muster does not recreate it, because that could delete data')
  if (!part.recreates) refuse(`To delete it and create it again, ${set('force: true')}`)
}

export function mayRecreate(
  { object, live }: Trial,
  owners: readonly Rendered[],
  namespace: string,
): boolean {
  return (
    !holdsData(object) && !(live && isMarkedKept(live)) && without([object], owners, namespace).length > 0
  )
}

/** @param isExact whether the dry run has removed the fields that Helm set before, and sets no longer */
function changeIn(
  { object, live, result, verdict }: Trial,
  old: Rendered | undefined,
  isExact: boolean,
  namespace: string,
): readonly Change[] {
  if (live === undefined) return [changeOf('add', object, namespace)]
  const named = new Set(fieldsBelow(object.fields).map(([path]) => path))
  const pathOf = (line: string): string => line.slice(0, line.indexOf(': '))
  const set = result
    ? changedFields(live, result)
    : changedFields(live, object).filter((line) => named.has(pathOf(line)))
  const removed =
    old && !(isExact && result) ? changedFields(old, object).filter((line) => !named.has(pathOf(line))) : []
  const lines = [
    ...(verdict === 'immutable' ? ['it is deleted and created again'] : []),
    ...new Set([...set, ...removed]),
    ...(result ? manualEditsIn(result).map((path) => `${path}: stays as it was edited with kubectl`) : []),
  ]
  return lines.length === 0 ? [] : [changeOf('change', object, namespace, lines)]
}
