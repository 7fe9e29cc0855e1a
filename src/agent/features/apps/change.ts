import type { AppStep } from '../../../api/app-resources.ts'
import type { Helm } from '../../../apps/ports.ts'
import { type AppRecord, type Deployment, isChanging, type TouchedPart } from '../../../apps/record.ts'
import { type AppRelease, refused } from '../../../apps/release.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { are, listed } from '../../../core/status/phrases.ts'
import { hasCode } from '../../../errors/index.ts'
import type { Pass } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { type CheckInit, helmOf, type RenderedPart, renderParts, secretsOf } from './check.ts'
import type { Coordinator } from './coordinator.ts'
import { causeOf, isRefusal } from './faults.ts'
import type { Progress } from './progress.ts'

/** A step that is interrupted this often may be what takes the server down. */
const triesMax = 4
const pollMs = 1_000
/** Leaves room in a message for what became of the application. */
const causeLengthMax = 600

export interface ChangeInit extends CheckInit, Uses<'time' | 'logger' | 'signal'> {
  readonly coordinator: Pick<Coordinator, 'announce'>
  /** Backs up etcd and the namespace's volumes. Times are seconds since 1970. */
  readonly backUp: (
    namespace: string,
    signal: AbortSignal,
  ) => Promise<readonly { readonly claim: string; readonly takenAt: number }[]>
}

interface Attempt {
  readonly pass: Pass
  /** Aborts when the Lease is lost. */
  readonly signal: AbortSignal
  readonly parts: readonly RenderedPart[] | undefined
}

/** The steps that change the cluster. Each can be repeated from its record, after an interruption at any point. */
export class Change {
  readonly #init: ChangeInit
  readonly #progress: Progress
  readonly #attempt: Attempt
  #helmOnce: Promise<Helm> | undefined

  constructor(init: ChangeInit, progress: Progress, attempt: Attempt) {
    this.#init = init
    this.#progress = progress
    this.#attempt = attempt
  }

  async run(): Promise<void> {
    if (!isChanging(this.#record.step)) await this.#backUp()
    while (isChanging(this.#record.step)) {
      const { step, tries } = this.#record
      await this.#save({ tries: tries + 1 })
      try {
        if (tries >= triesMax)
          throw refused(`it was interrupted ${tries} times while ${step.replace('-', ' ')}`)
        await this.#take(step)
      } catch (error) {
        this.#attempt.signal.throwIfAborted()
        if (!isRefusal(error) && tries + 1 < triesMax) throw error
        await this.#giveUp(causeOf(error))
      }
    }
  }

  get #record(): AppRecord {
    return this.#progress.record
  }

  async #take(step: AppStep): Promise<void> {
    const { wanted } = this.#record
    if (wanted === null) return this.#prune([])
    const release = await this.#init.library.index(wanted.release)
    if (step === 'upgrading') return this.#upgrade(release, wanted)
    if (step === 'verifying') return this.#verify(release)
    return step === 'pruning' ? this.#prune(release.parts.map(({ name }) => name)) : this.#rollBack(release)
  }

  async #backUp(): Promise<void> {
    const { coordinator, situation, backUp } = this.#init
    const { namespace, backsUp, wanted, lastApplied } = this.#record
    await this.#enter('backing-up')
    // A node that gets a reboot lease after this announcement waits. One that has it already goes first.
    await coordinator.announce()
    if (situation()?.rebooting.length !== 0) return this.#enter('waiting')
    const mayHaveData =
      lastApplied !== '' || (await this.#init.workloads.protectClaims(namespace)).claims.length > 0
    const saved =
      backsUp && mayHaveData
        ? await backUp(namespace, this.#attempt.signal).catch((error: unknown) => {
            this.#attempt.signal.throwIfAborted()
            throw hasCode(error, 'ERR_NOT_READY')
              ? error
              : refused(
                  `the backup before it failed (${causeOf(error)}). To go without one, pass --no-backup`,
                )
          })
        : []
    const notes = saved.map(
      ({ claim, takenAt }) =>
        `For the data from before this change: muster volume restore ${claim} --at ${new Date(1_000 * takenAt).toISOString()}`,
    )
    await this.#enter(wanted === null ? 'pruning' : 'upgrading', { notes })
  }

  async #upgrade(release: AppRelease, wanted: Deployment): Promise<void> {
    const { workloads } = this.#init
    const { namespace } = release
    const parts = this.#attempt.parts ?? (await renderParts(this.#init, release, wanted, () => this.#helm()))
    const secrets = await secretsOf(this.#record, wanted)
    if (parts.length > 0 || wanted.secrets !== '') await workloads.writeSecrets(namespace, secrets)
    for (const { part, objects, prerequisites } of parts) {
      const { name } = part
      const { touched, installed } = this.#record
      await workloads.apply(prerequisites)
      const helm = await this.#helm()
      const { revision, isPending } = await helm.state(name)
      const before = touched.find((each) => each.name === name)
      await this.#save({
        touched: before ? touched : [...touched, { name, revision }],
        installed: [...new Set([...installed, name])],
        lastApplied: release.id,
        message: `Waiting for Helm to ${revision === 0 ? 'install' : 'upgrade'} ${name}.`,
      })
      if (isPending) await this.#restore({ name, revision })
      if (release.adopts) await workloads.disown(namespace, objects)
      await workloads.protectClaims(namespace)
      const upgrading = helm.upgrade(part, wanted.values[name] ?? '')
      await (before ? this.#unsticking(name, upgrading) : upgrading)
    }
    await this.#enter('verifying', { message: `Watching the pods for ${release.settleSeconds} s.` })
  }

  /** An earlier attempt may have left a StatefulSet with a broken pod. */
  async #unsticking(name: string, work: Promise<void>): Promise<void> {
    const ended = work.then(
      () => true,
      () => true,
    )
    while (
      (await Promise.race([ended, this.#attempt.pass.pause(2 * pollMs)])) !== true &&
      !this.#attempt.signal.aborted
    )
      await this.#init.workloads.unstick(this.#record.namespace, [name]).catch(() => undefined)
    await work
  }

  async #verify({ namespace, parts, settleSeconds, timeoutSeconds }: AppRelease): Promise<void> {
    const { workloads, time } = this.#init
    const names = parts.map(({ name }) => name)
    const startedAt = time.now()
    const seen = new Map<string, number>()
    for (let readySince = startedAt; names.length > 0; await this.#pause()) {
      const { unready, restarts } = await workloads.health(namespace, names)
      for (const [pod, count] of Object.entries(restarts)) {
        if (count > (seen.get(pod) ?? count)) throw refused(`pod ${pod} restarted`)
        seen.set(pod, count)
      }
      if (unready.length === 0 && time.now() - readySince >= 1_000 * settleSeconds) break
      if (unready.length === 0) continue
      readySince = time.now()
      if (readySince - startedAt >= 1_000 * timeoutSeconds)
        throw refused(`${listed(unready)} did not stay ready`)
    }
    for (const { name, isTested } of parts) if (isTested) await (await this.#helm()).test(name)
    await this.#enter('pruning')
  }

  /** Uninstalls the parts that the release has dropped. Only now, because that cannot be rolled back. */
  async #prune(kept: readonly string[]): Promise<void> {
    const { namespace, installed, notes } = this.#record
    const dropped = installed.filter((name) => !kept.includes(name))
    for (const name of dropped.toReversed()) await this.#restore({ name, revision: 0 })
    const { claims } =
      dropped.length === 0 ? { claims: [] } : await this.#init.workloads.protectClaims(namespace)
    const volumes = claims.length === 0 ? '' : `the volume claims ${listed(claims, 20)}, `
    const note = `Kept ${volumes}the namespace ${namespace}, the site's Secrets, and any CRDs.`
    await this.#finish({ installed: kept, notes: dropped.length === 0 ? notes : [note, ...notes] })
  }

  #finish(change: Partial<AppRecord>): Promise<void> {
    const { wanted, running, previous } = this.#record
    return this.#progress.succeed({
      ...change,
      touched: [],
      running: wanted,
      previous: wanted && (sameData(wanted, running) ? previous : running),
    })
  }

  async #rollBack({ namespace, timeoutSeconds }: AppRelease): Promise<void> {
    const { workloads, time, library } = this.#init
    const { running, touched, installed, message, lastApplied } = this.#record
    await workloads.writeSecrets(namespace, await secretsOf(this.#record, running))
    for (const part of touched.toReversed()) await this.#restore(part)
    const left = installed.filter(
      (name) => !touched.some((part) => part.name === name && part.revision === 0),
    )
    const old = running && (await library.index(running.release).catch(() => undefined))
    const giveUpAt = time.now() + 1_000 * (old?.timeoutSeconds ?? timeoutSeconds)
    for (; ; await this.#pause()) {
      await workloads.unstick(namespace, left)
      const { unready } = await workloads.health(namespace, left)
      if (unready.length > 0 && time.now() < giveUpAt) continue
      const rest = unready.length === 0 ? '' : `, but ${listed(unready)} ${are(unready.length)} not ready`
      return this.#progress.fail(`${message}. Rolled back to ${running?.version}${rest}`, {
        touched: [],
        installed: left,
        lastApplied: running?.release ?? lastApplied,
      })
    }
  }

  async #restore({ name, revision }: TouchedPart): Promise<void> {
    const { hasOwners } = await this.#init.workloads.protectClaims(this.#record.namespace)
    const helm = await this.#helm()
    await (revision === 0 ? helm.uninstall(name, hasOwners) : helm.rollback(name, revision))
  }

  async #giveUp(cause: string): Promise<void> {
    const { workloads, library } = this.#init
    const { step, message, namespace, wanted, running, touched, notes } = this.#record
    if (step === 'rolling-back') return this.#progress.fail(`${message}. The rollback failed too: ${cause}`)
    if (wanted === null) return this.#progress.fail(cause)
    if (step === 'pruning')
      return this.#finish({
        notes: [await this.#progress.scrub(`A dropped part is still installed: ${cause}.`), ...notes],
      })
    // Before the rollback removes the evidence.
    const faults = await workloads
      .diagnose(
        namespace,
        touched.map(({ name }) => name),
      )
      .catch(() => [])
    const why = (await this.#progress.scrub([...faults, cause].join('; '))).slice(0, causeLengthMax)
    if (running === null) return this.#progress.fail(`${why}. There is no version to roll back to`)
    const release = await library.index(wanted.release).catch(() => undefined)
    if (release?.rollsBack !== true) return this.#progress.fail(`${why}. It was not rolled back`)
    await this.#enter('rolling-back', { message: why })
  }

  /** A release of images alone has no Helm. */
  #helm(): Promise<Helm> {
    const open = async ({ wanted, lastApplied }: AppRecord): Promise<Helm> => {
      const hasOwn = wanted !== null && (await this.#init.library.index(wanted.release)).parts.length > 0
      return helmOf(this.#init, hasOwn ? wanted.release : lastApplied, this.#attempt.signal)
    }
    return (this.#helmOnce ??= open(this.#record))
  }

  #enter(step: AppStep, change: Partial<AppRecord> = {}): Promise<void> {
    return this.#save({ step, tries: 0, message: '', ...change })
  }

  async #save(change: Partial<AppRecord>): Promise<void> {
    this.#attempt.signal.throwIfAborted()
    this.#attempt.pass.progress()
    await this.#progress.save(change)
  }

  async #pause(): Promise<void> {
    await this.#attempt.pass.pause(pollMs)
    this.#attempt.signal.throwIfAborted()
  }
}
