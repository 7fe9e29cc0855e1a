import type { AppStep } from '../../../api/app-resources.ts'
import { appLimits } from '../../../apps/limits.ts'
import type { Helm, Notes } from '../../../apps/ports.ts'
import { type AppRecord, type Deployment, isChanging, unsavedOpening } from '../../../apps/record.ts'
import { type AppRelease, refused } from '../../../apps/release.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { are, listed } from '../../../core/status/phrases.ts'
import { hasCode } from '../../../errors/index.ts'
import type { Pass } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import {
  check,
  type CheckedPart,
  type CheckInit,
  droppedSecrets,
  helmOf,
  requestOf,
  secretsOf,
} from './check.ts'
import type { Coordinator } from './coordinator.ts'
import { causeOf, isRefusal } from './faults.ts'
import type { Progress } from './progress.ts'

/** With the applier's backoff, five minutes. A step that is interrupted this often may be what takes the server down. */
const triesMax = 8
/** For a backup that reports a fault, which seldom passes. */
const backupTriesMax = 3
/** Moving a tag takes a moment. A node that needs longer has arrived late, and is tainted. */
const tagsMsMax = 60_000
const pollMs = 1_000
/** Leaves room in a message for what became of the application. */
const causeLengthMax = 600

export interface ChangeInit extends CheckInit, Uses<'time' | 'logger' | 'signal'> {
  readonly coordinator: Pick<Coordinator, 'announce' | 'lacking'>
  readonly backUpEtcd: (signal: AbortSignal) => Promise<unknown>
  /** Times are seconds since 1970. */
  readonly backUpVolumes: (
    namespace: string,
    signal: AbortSignal,
  ) => Promise<readonly { readonly claim: string; readonly takenAt: number }[]>
}

interface Attempt {
  readonly pass: Pass
  /** Aborts when the Lease is lost. */
  readonly signal: AbortSignal
  readonly parts: readonly CheckedPart[] | undefined
  /** Whether the change has to wait, which the record then says. */
  readonly isBlocked: () => Promise<boolean>
}

/** The steps that change the cluster. Each can be repeated from its record, after an interruption at any point. */
export class Change {
  readonly #init: ChangeInit
  readonly #progress: Progress
  readonly #attempt: Attempt
  readonly #helms = new Map<Hash, Helm>()

  constructor(init: ChangeInit, progress: Progress, attempt: Attempt) {
    this.#init = init
    this.#progress = progress
    this.#attempt = attempt
  }

  async run(): Promise<void> {
    if (!isChanging(this.#record.step)) await this.#begin()
    while (isChanging(this.#record.step)) {
      const { step, tries } = this.#record
      await this.#save({ tries: tries + 1 })
      try {
        if (tries >= triesMax)
          throw refused(`it was interrupted ${tries} times while ${step.replace('-', ' ')}`)
        await this.#take(step)
      } catch (error) {
        this.#attempt.signal.throwIfAborted()
        // A rollback has nothing to fall back on, so it is retried whatever the cause.
        if ((!isRefusal(error) || step === 'rolling-back') && tries + 1 < triesMax) throw error
        await this.#giveUp(causeOf(error))
      }
    }
  }

  get #record(): AppRecord {
    return this.#progress.record
  }

  async #take(step: AppStep): Promise<void> {
    const { wanted, history } = this.#record
    if (step === 'rolling-back') return this.#rollBack()
    // A scheduled backup may have caught the very change that the restore is to undo.
    if (history !== (this.#init.situation()?.history ?? history))
      throw refused('the cluster was restored or recovered meanwhile')
    if (wanted === null) return this.#prune([])
    const release = await this.#init.library.index(wanted.release)
    if (step === 'upgrading') return this.#upgrade(release, wanted)
    return step === 'verifying' ? this.#verify(release) : this.#prune(release.parts.map(({ name }) => name))
  }

  async #begin(): Promise<void> {
    const { backsUp, wanted, tries, restoreHints } = this.#record
    await this.#save({ step: 'backing-up', tries: tries + 1, ...(tries === 0 && { message: '' }) })
    // A reboot or a move that begins after this announcement waits. One that has begun goes first.
    await this.#init.coordinator.announce()
    if (await this.#attempt.isBlocked()) return
    try {
      const hints = backsUp ? await this.#backUp() : []
      await this.#enter(wanted === null ? 'pruning' : 'upgrading', {
        hasBegun: true,
        restoreHints: [...restoreHints, ...hints].slice(-appLimits.notes),
      })
    } catch (error) {
      this.#attempt.signal.throwIfAborted()
      if (tries + 1 < (hasCode(error, 'ERR_NOT_READY') ? triesMax : backupTriesMax)) throw error
      throw refused(`the backup before it failed (${causeOf(error)}). To go without one, pass --no-backup`)
    }
  }

  /** Returns how to restore each volume. */
  async #backUp(): Promise<readonly string[]> {
    const { workloads, backUpEtcd, backUpVolumes } = this.#init
    const { namespaces, wanted, lastApplied } = this.#record
    const { signal } = this.#attempt
    const { claims } = await workloads.claims(namespaces)
    if (lastApplied === '' && claims.length === 0) return []
    const saved = (await Promise.all(namespaces.map((each) => backUpVolumes(each, signal)))).flat()
    const unsaved = claims.filter((name) => !saved.some(({ claim }) => claim === name))
    if (unsaved.length > 0)
      await this.#note([
        `${unsavedOpening} ${listed(unsaved, 10)} before this change: see \`muster volume list\`.`,
      ])
    await backUpEtcd(signal)
    const change = wanted === null ? 'the removal' : `the change to ${wanted.version}`
    return saved.map(
      ({ claim, takenAt }) =>
        `For the data from before ${change}: muster volume restore ${claim} --at ${new Date(1_000 * takenAt).toISOString()}`,
    )
  }

  /** A tag that both releases use names the running image until the nodes hear of this step. */
  async #moveTags({ id }: AppRelease): Promise<void> {
    const { coordinator, time } = this.#init
    for (const giveUpAt = time.now() + tagsMsMax; time.now() < giveUpAt; await this.#pause(pollMs / 5)) {
      await coordinator.announce()
      if (coordinator.lacking(id).length === 0) return
    }
  }

  async #upgrade(release: AppRelease, wanted: Deployment): Promise<void> {
    const { workloads } = this.#init
    const { namespace } = release
    const parts = this.#attempt.parts ?? (await check(this.#init, this.#record, wanted, this.#attempt.signal))
    const secrets = await secretsOf(this.#record, wanted)
    await this.#moveTags(release)
    if (parts.length > 0 || wanted.secrets !== '') await workloads.secrets.write(namespace, secrets)
    for (const { part, objects, isTakenOver } of parts) {
      const { name } = part
      const { touched, installed } = this.#record
      const helm = await this.#helm(release.id)
      const { revision } = await helm.state(name)
      const before = touched.find((each) => each.name === name)
      const entry = before ?? { name, revision }
      const isNew = !installed.includes(name) || entry.revision === 0
      const marked = isTakenOver && isNew ? { ...entry, isTakenOver } : entry
      await this.#save({
        touched: before ? touched.map((each) => (each === before ? marked : each)) : [...touched, marked],
        installed: [...new Set([...installed, name])],
        lastApplied: release.id,
        message: `Waiting for Helm to ${revision === 0 ? 'install' : 'upgrade'} ${name}.`,
      })
      if (release.adopts) await workloads.disown(namespace, objects)
      const upgrading = helm.apply({
        ...(await requestOf(part, this.#record, wanted)),
        report: (message) => this.#save({ message }),
      })
      // After a power cut, pods that are not ready may just be starting.
      await this.#note(
        await (before && this.#record.tries === 1 ? this.#unsticking(name, upgrading) : upgrading),
      )
    }
    await this.#enter('verifying', { message: watching(release.settleSeconds) })
  }

  /** An earlier request may have left a StatefulSet with a broken pod. */
  async #unsticking(name: string, work: Promise<Notes>): Promise<Notes> {
    const ended = work.then(
      () => true,
      () => true,
    )
    while (
      (await Promise.race([ended, this.#attempt.pass.pause(2 * pollMs)])) !== true &&
      !this.#attempt.signal.aborted
    )
      await this.#init.workloads.unstick(this.#record.namespace, [name]).catch(() => undefined)
    return work
  }

  async #verify({ id, namespace, parts, settleSeconds, timeoutSeconds }: AppRelease): Promise<void> {
    const { workloads, time } = this.#init
    const names = parts.filter(({ skipsWait }) => !skipsWait).map(({ name }) => name)
    const startedAt = time.now()
    const dropped = this.#record.installed.filter((name) => !parts.some((part) => part.name === name))
    const seen = new Map<string, number>()
    let checked: readonly string[] = []
    for (let readySince = startedAt; names.length > 0; await this.#pause()) {
      const { unready, present = [], restarts, blocker } = await workloads.health(namespace, names, dropped)
      checked = present.slice(0, appLimits.workloads)
      const message = blocker === undefined ? watching(settleSeconds) : `Waiting, because ${blocker}.`
      if (message !== this.#record.message) await this.#save({ message })
      for (const [pod, count] of Object.entries(restarts)) {
        if (count > (seen.get(pod) ?? count)) throw refused(`pod ${pod} restarted`)
        seen.set(pod, count)
      }
      if (unready.length === 0 && time.now() - readySince >= 1_000 * settleSeconds) break
      if (unready.length === 0) continue
      readySince = time.now()
      if (readySince - startedAt >= 1_000 * timeoutSeconds)
        throw refused(blocker ?? `${listed(unready)} did not stay ready`)
    }
    for (const { name, isTested } of parts) if (isTested) await (await this.#helm(id)).test(name)
    await this.#enter('pruning', { workloads: checked })
  }

  /** Uninstalls the parts that the release has dropped. Only now, because that cannot be rolled back. */
  async #prune(kept: readonly string[]): Promise<void> {
    const { workloads } = this.#init
    const { namespace, namespaces, installed, wanted, running } = this.#record
    const dropped = installed.filter((name) => !kept.includes(name))
    await workloads.secrets.delete(namespace, await droppedSecrets(this.#record))
    if (dropped.length === 0) return this.#finish({ installed: kept, leftover: '' })
    for (const name of dropped.toReversed()) {
      const taken = this.#record.isRollback
        ? [...this.#record.touched, ...(this.#record.takenOver ?? [])].find(
            (each) => each.name === name && each.isTakenOver,
          )
        : undefined
      const helm = await this.#anyHelm()
      await (taken ? helm.rollback(name, taken.revision) : helm.uninstall(name))
    }
    // A dropped part may have had a Secret of the same name.
    if (wanted?.secrets) await workloads.secrets.write(namespace, await secretsOf(this.#record, wanted))
    const { claims, hasOwners } = await workloads.claims(namespaces)
    const volumes =
      claims.length === 0
        ? ''
        : `the volume claims ${listed(
            claims.map((each) => each.replace(`${namespace}/`, '')),
            20,
          )}, `
    await this.#finish({
      installed: kept,
      leftover: hasOwners && running ? running.release : '',
      notes: [
        ...this.#record.notes,
        `Kept ${volumes}the namespace ${namespace}, the site's Secrets, and any CRDs.`,
      ],
    })
  }

  #finish(change: Partial<AppRecord>): Promise<void> {
    const { wanted, running, previous, isRollback, touched, namespace, notes } = this.#record
    const ways = touched
      .filter(({ isTakenOver, revision }) => isTakenOver && revision > 0)
      .map(
        ({ name, revision }) =>
          `For what ran before muster: helm rollback ${name} ${revision} -n ${namespace}`,
      )
    const replaced = isRollback ? null : running
    return this.#progress.succeed({
      ...change,
      notes: [...(change.notes ?? notes), ...ways],
      ...(!sameData(wanted, running) && { takenOver: touched.filter(({ isTakenOver }) => isTakenOver) }),
      touched: [],
      isIrreversible: false,
      running: wanted,
      previous: wanted && (sameData(wanted, running) ? previous : replaced),
    })
  }

  async #rollBack(): Promise<void> {
    const { workloads, time } = this.#init
    const { namespace, wanted, running, touched, installed, message, lastApplied } = this.#record
    const [tried, secrets] = [await secretsOf(this.#record, wanted), await secretsOf(this.#record, running)]
    for (const [name, secret] of Object.entries(secrets))
      await workloads.secrets.write(namespace, { [name]: secret }).catch((error: unknown) => {
        if (!isRefusal(error)) throw error
        return this.#note([`Secret ${name} cannot go back, and stays as it is: ${causeOf(error)}.`])
      })
    await workloads.secrets.restore(
      namespace,
      Object.keys(tried).filter((name) => !Object.hasOwn(secrets, name)),
    )
    const added = touched.filter(({ revision, isTakenOver }) => revision === 0 || isTakenOver)
    // A first installation stays to be inspected. A server of 0.4.0 has not recorded what a part has adopted.
    const isSpared = running === null || (await this.#releaseOf(wanted))?.adopts !== false
    const spared = added.flatMap(({ name, isTakenOver }) => (isSpared && !isTakenOver ? name : []))
    const former = await this.#releaseOf(running)
    for (const { name, revision } of touched.toReversed().filter((each) => !spared.includes(each.name))) {
      const part = former?.parts.find((each) => each.name === name)
      // A restored site may lack the release.
      const helm = part && (await this.#helm(former!.id).catch(() => undefined))
      if (helm) await this.#note(await helm.restoreCrds(await requestOf(part, this.#record, running!, true)))
      await this.#note(await (await this.#anyHelm()).rollback(name, revision))
    }
    const left = installed.filter((name) => !added.some((each) => each.name === name))
    const skipped = former?.parts.flatMap(({ name, skipsWait }) => (skipsWait ? name : [])) ?? []
    const awaited = [...left, ...added.flatMap(({ name, revision }) => (revision > 0 ? name : []))].filter(
      (name) => !skipped.includes(name),
    )
    const giveUpAt = time.now() + 1_000 * ((former ?? (await this.#releaseOf(wanted)))?.timeoutSeconds ?? 0)
    for (; ; await this.#pause()) {
      await workloads.unstick(namespace, awaited)
      const { unready } = await workloads.health(namespace, awaited)
      if (unready.length > 0 && time.now() < giveUpAt) continue
      const rest = unready.length === 0 ? '' : `, but ${listed(unready)} ${are(unready.length)} not ready`
      await this.#note(spared.map((name) => `The new part ${name} stays installed.`))
      return this.#progress.fail(
        `${message}. Rolled back to ${running?.version ?? 'what ran before'}${rest}`,
        {
          touched: [],
          installed: [...left, ...spared],
          ...(spared.length > 0 && { leftover: lastApplied }),
          lastApplied: running?.release ?? lastApplied,
        },
      )
    }
  }

  /** Any Helm will do, and a restored site may have only the running release. */
  #anyHelm(): Promise<Helm> {
    const { lastApplied, running } = this.#record
    return this.#helm(lastApplied).catch(() => this.#helm(running?.release ?? lastApplied))
  }

  async #note(notes: Notes): Promise<void> {
    if (notes.length === 0) return
    const scrubbed = await Promise.all(notes.map((each) => this.#progress.scrub(each)))
    await this.#save({ notes: [...new Set([...this.#record.notes, ...scrubbed])].slice(0, appLimits.notes) })
  }

  async #giveUp(cause: string): Promise<void> {
    const { workloads } = this.#init
    const { step, message, namespace, wanted, running, touched } = this.#record
    if (step === 'rolling-back') return this.#progress.fail(`${message}. The rollback failed too: ${cause}`)
    if (wanted === null) return this.#progress.fail(cause)
    if (step === 'pruning')
      return this.#finish({
        notes: [
          ...this.#record.notes,
          await this.#progress.scrub(`A dropped part is still installed: ${cause}.`),
        ],
      })
    // Before the rollback removes the evidence.
    const faults = await workloads
      .diagnose(
        namespace,
        touched.map(({ name }) => name),
      )
      .catch(() => [])
    const why = shortened(await this.#progress.scrub([...faults, cause].join('; ')))
    if (running === null && !touched.some(({ isTakenOver }) => isTakenOver))
      return this.#progress.fail(`${why}. There is no version to roll back to`)
    if (this.#record.isIrreversible || (await this.#releaseOf(wanted))?.rollsBack === false)
      return this.#progress.fail(`${why}. It was not rolled back`, { isIrreversible: touched.length > 0 })
    await this.#enter('rolling-back', { message: why })
  }

  /** Undefined also if no node has it, as after a restore. */
  async #releaseOf(deployment: Deployment | null): Promise<AppRelease | undefined> {
    return deployment ? this.#init.library.index(deployment.release).catch(() => undefined) : undefined
  }

  async #helm(release: Hash): Promise<Helm> {
    const helm =
      this.#helms.get(release) ?? (await helmOf(this.#init, release, this.#record, this.#attempt.signal))
    this.#helms.set(release, helm)
    return helm
  }

  #enter(step: AppStep, change: Partial<AppRecord> = {}): Promise<void> {
    return this.#save({ step, tries: 0, message: '', ...change })
  }

  async #save(change: Partial<AppRecord>): Promise<void> {
    this.#attempt.signal.throwIfAborted()
    this.#attempt.pass.progress()
    await this.#progress.save(change)
  }

  async #pause(ms = pollMs): Promise<void> {
    await this.#attempt.pass.pause(ms)
    this.#attempt.signal.throwIfAborted()
  }
}

/** The innermost cause and the advice come last. */
function shortened(text: string): string {
  return text.length <= causeLengthMax ? text : `${text.slice(0, causeLengthMax - 163)} … ${text.slice(-160)}`
}

function watching(settleSeconds: number): string {
  return `Watching the pods for ${settleSeconds} s.`
}
