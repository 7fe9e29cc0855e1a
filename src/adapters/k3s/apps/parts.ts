import { setTimeout as sleep } from 'node:timers/promises'
import { literalChart } from '../../../apps/chart.ts'
import { managersForHelm, notAdopted } from '../../../apps/adoption.ts'
import { manualEditsIn } from '../../../apps/diff.ts'
import { helmSecondsMax } from '../../../apps/helm.ts'
import { holdsData, isMarkedKept, preciousIn } from '../../../apps/edits.ts'
import {
  eventsOf,
  idOf,
  isCrd,
  isCustom,
  isHook,
  type Rendered,
  titleOf,
  withFields,
  without,
  writable,
  yamlOf,
} from '../../../apps/objects.ts'
import type { Change, Helm, Notes, PartPlan, PartRequest } from '../../../apps/ports.ts'
import { type AppPart, refused } from '../../../apps/release.ts'
import { fieldsOf } from '../../../core/model/json.ts'
import { listed } from '../../../core/status/phrases.ts'
import { hasCode, MusterError } from '../../../errors/index.ts'
import { writeMs } from './admin-api.ts'
import { type Claims, claimsIn, protect } from './claims.ts'
import { dryRun, type Trial } from './dry-run.ts'
import { adoptedFile, HelmHistory } from './helm-history.ts'
import { mayRecreate, type PartsInit, type Plan, Planner } from './planner.ts'
import { canHelmWait, isBriefJob, untilReady, withTtl } from './readiness.ts'
import { mendRevision } from './removed-apis.ts'

const pollMs = 250

/** Port `Helm`. Helm renders a chart once, and then applies those very objects (docs/internals/decisions/0047). */
export class HelmParts implements Helm {
  readonly #init: PartsInit
  readonly #namespace: string
  readonly #history: HelmHistory
  readonly #planner: Planner

  constructor(init: PartsInit) {
    this.#init = init
    this.#namespace = init.release.namespace
    this.#history = new HelmHistory(init.api, this.#namespace)
    this.#planner = new Planner(init)
  }

  async plan(request: PartRequest, isPreceded: boolean): Promise<PartPlan> {
    const { objects, foreign, changes } = await this.#planner.plan(
      request,
      (await this.#planner.crdsOf(request)).applied,
      isPreceded,
    )
    return { objects, foreign, changes }
  }

  planRemoval(name: string): Promise<readonly Change[]> {
    return this.#planner.planRemoval(name)
  }

  async state(name: string): ReturnType<Helm['state']> {
    const entries = await this.#history.list(name)
    return {
      revision: await this.#history.running(name),
      exists: (entries.at(-1)?.status ?? 'uninstalled') !== 'uninstalled',
    }
  }

  async manifest(name: string): Promise<readonly Rendered[]> {
    return this.#planner.objectsOf(name, (await this.state(name)).revision)
  }

  async apply(request: PartRequest): Promise<Notes> {
    const { name, skipsWait } = request.part
    await this.#history.unblock(name)
    const { applied, left } = await this.#planner.crdsOf(request)
    const notes = [...(await this.#applyOwn(applied, request.isRollback))]
    if (left.length > 0)
      notes.push(
        `Another Helm release has the CRDs ${listed(
          left.map((each) => each.name),
          3,
        )}, which stay as they are. \`adopt: true\` would overwrite them.`,
      )
    await this.#dropRemovedApis(name)
    const plan = await this.#planner.plan(request, [], false)
    if (plan.target === undefined) await this.#holdingJobs(plan, (held) => this.#deploy(request, held))
    else {
      notes.push(...(await this.rollback(name, plan.target)))
      if (!skipsWait) await untilReady(this.#init, name, plan.objects)
    }
    const edits = plan.trials.flatMap(({ object, result }) =>
      (result ? manualEditsIn(result) : []).map((path) => `${path} of ${titleOf(object)}`),
    )
    return edits.length === 0 ? notes : [...notes, `These edits with kubectl stay: ${listed(edits, 5)}.`]
  }

  async test(name: string): Promise<void> {
    await this.#unlessOutage(this.#init.helm.test(name))
  }

  async rollback(name: string, revision: number): Promise<Notes> {
    const { api, helm } = this.#init
    await this.#history.unblock(name)
    const lost = await this.#dropRemovedApis(name, revision)
    const claims = await this.#protect(name)
    await this.#giveBack(name, revision)
    if (revision === 0) return this.#uninstall(name, claims, true).then(() => [])
    const trials = await api.survey(await this.#planner.objectsOf(name, revision), (each, object) =>
      dryRun(each, object, { namespace: this.#namespace, part: name }),
    )
    // Unknown fields in a revision that had none are those of a removed API.
    const { isServerSide: wasStrict } = await this.#history.read(name, revision)
    const refusals = ['immutable', 'invalid', ...(wasStrict ? ['lenient'] : [])]
    // Such as a claim that has grown, or a CRD whose new version is in use. A custom resource may stand for data.
    const fixed = trials.filter(
      (trial) =>
        trial.live &&
        refusals.includes(trial.verdict) &&
        (isCustom(trial.object) || !mayRecreate(trial, claims.owners, this.#namespace)),
    )
    if (fixed.length > 0) {
      const objects = trials.map(async (each) =>
        fixed.includes(each) ? this.#asItIs(name, each.live!) : each.object,
      )
      await this.#history.setManifest(name, revision, yamlOf(await Promise.all(objects)))
    }
    await this.#makeWay(
      trials.filter((each) => !fixed.includes(each)),
      claims,
    )
    const isServerSide = !trials.some(
      (each) => !fixed.includes(each) && ['client-side', 'lenient'].includes(each.verdict),
    )
    await this.#unlessOutage(helm.rollback(name, revision, { isServerSide, skipsHooks: false }))
    return [
      ...fixed.map(({ object, message }) => staysNote(object, message)),
      ...lost.map((each) => `${titleOf(each)} cannot go back: the cluster no longer serves its kind.`),
    ]
  }

  async restoreCrds(request: PartRequest): Promise<Notes> {
    return this.#applyOwn((await this.#planner.crdsOf(request)).applied, true)
  }

  async uninstall(name: string): Promise<void> {
    await this.#history.unblock(name)
    await this.#dropRemovedApis(name)
    await this.#uninstall(name, await this.#protect(name), false)
  }

  /** A Job that deletes itself takes its result along, and Helm would wait for it in vain. So it stays during the work. */
  async #holdingJobs(plan: Plan, work: (plan: Plan) => Promise<void>): Promise<void> {
    const { api, release } = this.#init
    const seconds = helmSecondsMax(release) + release.timeoutSeconds
    const brief = plan.objects.filter((each) => isBriefJob(each, seconds))
    try {
      await work({
        ...plan,
        objects: plan.objects.map((each) => (brief.includes(each) ? withTtl(each, seconds) : each)),
      })
    } finally {
      for (const job of brief) {
        const { ttlSecondsAfterFinished } = fieldsOf(job.fields['spec'])
        // Otherwise it only goes later.
        await api.patch(job, this.#namespace, { spec: { ttlSecondsAfterFinished } }).catch(() => undefined)
      }
    }
  }

  async #deploy({ part, values, report }: PartRequest, plan: Plan): Promise<void> {
    const { api, helm } = this.#init
    const { objects, trials, isInstall } = plan
    // The check has not seen what an earlier part has made since.
    if (plan.foreign.length > 0 && !this.#init.release.adopts) throw notAdopted(plan.foreign)
    await this.#applyOwn(plan.ownNamespace, false)
    const claims = await this.#protect(part.name)
    if (part.recreates)
      await this.#makeWay(
        trials.filter(({ object }) => !plan.foreign.includes(object)),
        claims,
      )
    // Unlike an upgrade, an installation leaves what a failed one has made.
    if (isInstall) for (const object of plan.pruned) await api.delete(object, this.#namespace)
    const adopted = trials.flatMap(({ object, live }) =>
      live && plan.foreign.includes(object) && !holdsData(object) ? writable(live) : [],
    )
    for (const { object, live } of trials.filter((each) => plan.foreign.includes(each.object))) {
      const managedFields = holdsData(object) ? undefined : managersForHelm(live!)
      if (managedFields) await api.patch(object, this.#namespace, { metadata: { managedFields } })
    }
    const chart = literalChart(plan.chart, objects, adopted.length === 0 ? [] : [adoptedFile(adopted)])
    const waits = !part.skipsWait && (await canHelmWait(this.#init, trials))
    const isServerSide = !part.isClientSide && !trials.some(({ verdict }) => verdict === 'client-side')
    const how = { isInstall, waits, isServerSide, skipsHooks: part.skipsHooks === true }
    await report?.(`Waiting for Helm to ${isInstall ? 'install' : 'upgrade'} ${part.name}.`)
    const timesOutAt = performance.now() + 1_000 * this.#init.release.timeoutSeconds
    await this.#patiently(part.name, trials, () => helm.deploy(part, values, chart, how)).catch(
      async (error: unknown) => {
        const hasWaited = waits && performance.now() >= timesOutAt
        if (!hasWaited || !hasCode(error, 'ERR_APP_REFUSED') || !(await this.#holdsBackHook(part, plan)))
          throw error
        const advice = `If its pods need the hook that runs after them, set \`wait: false\` for the part ${part.name}`
        throw refused(`${String((error as MusterError).details['detail'])}. ${advice}`)
      },
    )
    if (waits || part.skipsWait) return
    await untilReady(
      this.#init,
      part.name,
      objects.filter((each) => !isHook(each)),
    ).catch(async (error: unknown) => {
      // So that the next attempt is an installation again, with its hooks.
      if (isInstall && hasCode(error, 'ERR_APP_REFUSED'))
        await this.#history.fail(part.name, (await this.state(part.name)).revision, 'Not ready')
      throw error
    })
  }

  /** Whether a hook has not run because Helm waited for the part first. */
  async #holdsBackHook({ name, skipsHooks }: AppPart, { objects, isInstall }: Plan): Promise<boolean> {
    const event = isInstall ? 'post-install' : 'post-upgrade'
    const last = (await this.#history.list(name)).at(-1)
    if (skipsHooks || last === undefined || !objects.some((each) => eventsOf(each).includes(event)))
      return false
    return !(await this.#history.read(name, last.revision)).hasFailedHook
  }

  /** Tells a failure of the release from an outage, which is an interruption. No error's text can tell that. */
  async #patiently(name: string, trials: readonly Trial[], work: () => Promise<void>): Promise<void> {
    const { api, release } = this.#init
    const giveUpAt = performance.now() + 1_000 * release.timeoutSeconds
    try {
      return await this.#unlessOutage(work())
    } catch (error) {
      if (!hasCode(error, 'ERR_APP_REFUSED') || performance.now() >= giveUpAt) throw error
      // After a power cut, a webhook's pod starts later than the API.
      for (const { object } of trials) {
        const { verdict, message } = await dryRun(api, object, { namespace: this.#namespace, part: name })
        if (verdict === 'outage') throw notReady(`Kubernetes responded: ${message}`)
      }
      const last = (await this.#history.list(name)).at(-1)
      if (last?.status === 'failed' && (await this.#history.read(name, last.revision)).hasFailedHook)
        throw error
    }
    // A short outage leaves no trace.
    await this.#history.unblock(name)
    await this.#unlessOutage(work())
  }

  async #unlessOutage(work: Promise<void>): Promise<void> {
    await work.catch(async (error: unknown) => {
      await this.#planner.kubeVersion()
      throw error
    })
  }

  /** Applies what Helm does not manage, and waits until the kinds of CRDs are served. */
  async #applyOwn(objects: readonly Rendered[], isGoingBack: boolean): Promise<Notes> {
    const { api } = this.#init
    const notes: string[] = []
    for (const object of objects) {
      const path = await api.pathOf(object, this.#namespace)
      if (path === undefined)
        throw refused(`Kubernetes does not serve ${object.apiVersion}, which ${titleOf(object)} needs`)
      await api.apply(path, Buffer.from(object.text)).catch((error: unknown) => {
        if (!isGoingBack || !hasCode(error, 'ERR_APP_REFUSED')) throw error
        notes.push(staysNote(object, String((error as MusterError).details['detail'])))
      })
    }
    for (const crd of objects.filter(isCrd)) {
      const { group, names, versions } = crd.fields['spec'] as CrdSpec
      for (const { name } of notes.length > 0 ? [] : versions.filter(({ served }) => served)) {
        const kind = { apiVersion: `${group}/${name}`, kind: names.kind, name: '', namespace: '' }
        await this.#until(
          `${titleOf(crd)} is not established`,
          async () => (await api.pathOf(kind, '')) !== undefined,
        )
      }
    }
    return notes
  }

  /** Returns what the target revision has lost. */
  async #dropRemovedApis(name: string, target = 0): Promise<readonly Rendered[]> {
    const last = (await this.#history.list(name)).at(-1)?.revision ?? 0
    const lost = new Map<number, readonly Rendered[]>()
    for (const revision of new Set([await this.#history.running(name), last, target].filter(Boolean))) {
      const objects = await this.#planner.objectsOf(name, revision)
      lost.set(
        revision,
        await mendRevision({ ...this.#init, history: this.#history }, { name, revision, objects }),
      )
    }
    return lost.get(target) ?? []
  }

  /** Marks what must not be pruned, also in revisions that muster has not made. */
  async #protect(name: string): Promise<Claims> {
    const { api, namespaces } = this.#init
    const entries = await this.#history.list(name)
    const precious: Rendered[] = []
    const places = new Set([this.#namespace, ...namespaces])
    for (const revision of new Set([await this.#history.running(name), entries.at(-1)?.revision ?? 0])) {
      const objects = await this.#planner.objectsOf(name, revision)
      precious.push(...preciousIn(objects))
      for (const { namespace } of objects) places.add(namespace || this.#namespace)
    }
    const claims = await claimsIn(api, [...places])
    await protect(api, claims, precious, this.#namespace)
    return claims
  }

  /** As the newest revision describes it, if that applies. With the live object, Helm would own its defaults too. */
  async #asItIs(name: string, live: Rendered): Promise<Rendered> {
    const newest = await this.#planner.objectsOf(name, (await this.#history.list(name)).at(-1)!.revision)
    const described = newest.find((each) => without([each], [live], this.#namespace).length === 0)
    const trial =
      described && (await dryRun(this.#init.api, described, { namespace: this.#namespace, part: name }))
    return trial?.verdict === 'accepted' ? trial.object : writable(live)
  }

  /** Deletes the objects that cannot be changed as wanted, and waits until they are gone. */
  async #makeWay(trials: readonly Trial[], { owners }: Claims): Promise<void> {
    const { api } = this.#init
    for (const trial of trials) {
      const { object, verdict } = trial
      if (verdict !== 'immutable' || !mayRecreate(trial, owners, this.#namespace)) continue
      await api.delete(object, this.#namespace)
      await this.#until(
        `${titleOf(object)} is not deleted yet`,
        async () => !(await api.get(object, this.#namespace)),
      )
    }
  }

  /** Puts back the objects that later revisions have taken over, and makes Helm forget them. */
  async #giveBack(name: string, revision: number): Promise<void> {
    const { api } = this.#init
    const later = (await this.#history.list(name)).filter((each) => each.revision > revision)
    const adopted = new Map<string, Rendered>()
    for (const each of later.toReversed())
      for (const object of (await this.#history.read(name, each.revision)).adopted)
        adopted.set(idOf(object, this.#namespace), object)
    const returned = without(
      [...adopted.values()],
      await this.#planner.objectsOf(name, revision),
      this.#namespace,
    )
    for (const object of returned) {
      const [path, live] = [await api.pathOf(object, this.#namespace), await api.get(object, this.#namespace)]
      const { resourceVersion } = fieldsOf(live?.fields['metadata'])
      const body = withFields(object.fields, ['metadata'], { resourceVersion })
      if (path !== undefined)
        await api.send({
          path: live ? path : path.replace(/\/[^/]+$/, ''),
          method: live ? 'PUT' : 'POST',
          body,
          timeoutMs: writeMs,
        })
    }
    await this.#forget(name, returned)
  }

  /** Unlike an upgrade, an uninstall takes no notice of the marks on live objects. */
  async #uninstall(name: string, { owners }: Claims, isGoingBack: boolean): Promise<void> {
    const { api, helm } = this.#init
    const entries = await this.#history.list(name)
    if (entries.length === 0) return
    const objects = await this.#planner.objectsOf(name, entries.at(-1)!.revision)
    const lives = await api.survey(objects, (each, object) => each.get(object, this.#namespace))
    const kept = objects.filter((object, at) => lives[at] && isMarkedKept(lives[at]) && !isMarkedKept(object))
    await this.#forget(name, kept)
    // A chart's delete hooks may remove what stays.
    await this.#unlessOutage(helm.uninstall(name, isGoingBack || owners.length > 0))
  }

  async #forget(name: string, objects: readonly Rendered[]): Promise<void> {
    const revision = (await this.#history.list(name)).at(-1)?.revision ?? 0
    if (objects.length === 0 || revision === 0) return
    const rest = without(await this.#planner.objectsOf(name, revision), objects, this.#namespace)
    await this.#history.setManifest(name, revision, yamlOf(rest))
  }

  async #until(lacking: string, isDone: () => Promise<boolean>): Promise<void> {
    const { release, signal } = this.#init
    const giveUpAt = performance.now() + Math.max(writeMs, 1_000 * release.timeoutSeconds)
    while (!(await isDone())) {
      if (performance.now() >= giveUpAt) throw refused(lacking)
      await sleep(pollMs, undefined, { signal })
    }
  }
}

interface CrdSpec {
  readonly group: string
  readonly names: { readonly kind: string }
  readonly versions: readonly { readonly name: string; readonly served: boolean }[]
}

function staysNote(object: Rendered, cause = ''): string {
  return `${titleOf(object)} cannot go back, and stays as it is: ${cause}.`
}

function notReady(detail: string): MusterError {
  return new MusterError('ERR_NOT_READY', { detail: `${detail}.` })
}
