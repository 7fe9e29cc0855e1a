import { rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { AppItem } from '../../../api/app-resources.ts'
import { openPackFiles, type Pack } from '../../../apps/pack.ts'
import { appPaths } from '../../../apps/places.ts'
import type { AppPorts } from '../../../apps/ports.ts'
import { refused } from '../../../apps/release.ts'
import { releaseIn, type Submission } from '../../../apps/request.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import { sentence } from '../../../core/status/phrases.ts'
import { hasCode } from '../../../errors/index.ts'
import { backoffMs } from '../../../system/backoff.ts'
import { exists } from '../../../system/files.ts'
import type { Controller, Pass } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Exchange } from './exchange.ts'
import { causeOf } from './faults.ts'
import type { Library } from './library.ts'

/** How long the screen still says that a stick was pulled out too early. */
const lingerMs = 600_000
const installRetries = { firstMs: 30_000, maxMs: 6 * 3_600_000 }

type OnProgress = (title: string, share: number) => void

interface MediaInit extends Pick<AppPorts, 'openStick'>, Uses<'root' | 'time' | 'signal' | 'logger'> {
  readonly exchange: Pick<Exchange, 'submit' | 'list'>
  readonly library: Pick<Library, 'offer' | 'receive'>
  /** Starts the rollout of a pack's OS image, and returns what became of it. */
  readonly upgrade: (pack: Pack, onProgress: OnProgress) => Promise<string>
}

interface Outcome {
  readonly isTaken: boolean
  readonly text: string
}

/** Takes releases from the install media and from a USB stick. Nothing is copied before a server would accept it. */
export class Media implements Controller {
  readonly name = 'app-media'
  readonly everyMs = 2_000
  readonly hangsAfterMs = 3_600_000
  readonly #init: MediaInit
  /** The stick that is plugged in, and what has become of its items so far. */
  #stick: { readonly id: string; readonly outcomes: Outcome[]; isDone: boolean } | undefined
  #condition: ConditionDraft | undefined
  #shownUntil = 0
  #installBlocker: string | undefined
  readonly #install = { offers: 0, dueAt: Number.NEGATIVE_INFINITY }

  constructor(init: MediaInit) {
    this.#init = init
  }

  get condition(): ConditionDraft | undefined {
    return this.#condition
  }

  /** Why the site has not yet got the applications of the install media. */
  get installBlocker(): string | undefined {
    return this.#installBlocker
  }

  async reconcile(pass: Pass): Promise<void> {
    await this.#readStick(pass)
    await this.#readInstallMedia(pass)
  }

  /** A first installation may need nodes or CRDs that come later, so the pack is offered until it has succeeded. */
  async #readInstallMedia(pass: Pass): Promise<void> {
    const { root, logger, exchange, time } = this.#init
    const path = join(root, appPaths.media)
    if (time.now() < this.#install.dueAt || !(await exists(path))) return
    try {
      const items = await exchange.list()
      this.#installBlocker = undefined
      const pack = await openPackFiles('the install media', [path])
      const requests = pack.head.apps.filter((each) => each.kind === 'request')
      for (const submission of requests) {
        const item = items.find(({ name }) => name === submission.request.name)
        if (this.#install.offers > 0 && !(item?.step === 'failed' && isFirstInstallation(item))) continue
        const { isTaken, text } = await this.#outcomeOf(this.#take(pack, submission, pass.progress))
        if (isTaken || item !== undefined) logger.info({ reason: 'InstallMedia' }, text)
        else
          logger.warn(
            { reason: 'AppFailed' },
            `an application on the install media is not installed: ${text}`,
          )
      }
      if ((await exchange.list()).some(isFirstInstallation))
        return void (this.#install.dueAt = time.now() + backoffMs(installRetries, this.#install.offers++))
    } catch (error) {
      if (this.#isTemporary(error)) return void (this.#installBlocker = causeOf(error))
      logger.warn({ reason: 'AppFailed' }, causeOf(error))
    }
    await rm(path)
  }

  async #readStick(pass: Pass): Promise<void> {
    const { time, logger } = this.#init
    const id = await this.#stickId()
    if (id !== this.#stick?.id)
      this.#stick = id === undefined ? undefined : { id, outcomes: [], isDone: false }
    const stick = this.#stick
    if (stick === undefined && time.now() >= this.#shownUntil) this.#condition = undefined
    if (stick === undefined || stick.isDone) return
    const { outcomes } = stick
    try {
      await this.#takeAll(outcomes, pass)
    } catch (error) {
      if (this.#isTemporary(error))
        return void (this.#condition = draft(
          'UsbStick',
          'unknown',
          'Waiting',
          `Leave the stick in. Waiting: ${causeOf(error)}.`,
        ))
      outcomes.push({ isTaken: false, text: causeOf(error) })
    }
    stick.isDone = true
    const isTaken = outcomes.every((each) => each.isTaken)
    const isPulled = !isTaken && (await this.#stickId()) !== id
    const text = outcomes
      .map((each) => sentence(each.isTaken ? each.text : `Not applied: ${each.text}`))
      .join(' ')
    this.#shownUntil = isPulled ? time.now() + lingerMs : 0
    this.#condition = isPulled
      ? draft(
          'UsbStick',
          'false',
          'PulledOut',
          'The stick was pulled out too early. Plug it in again to continue.',
        )
      : draft(
          'UsbStick',
          isTaken ? 'true' : 'false',
          isTaken ? 'Copied' : 'Refused',
          `${text} You can remove the stick.`,
        )
    logger.info(
      { reason: 'StickRead' },
      `read a USB stick. ${isPulled ? 'It was pulled out too early.' : text}`,
    )
  }

  /** Continues after the items that have an outcome. */
  async #takeAll(outcomes: Outcome[], pass: Pass): Promise<void> {
    const onProgress: OnProgress = (title, share) => {
      pass.progress()
      this.#condition = draft(
        'UsbStick',
        'unknown',
        'Copying',
        `Leave the stick in. Copying ${title}: ${5 * Math.floor(share * 20)} %.`,
      )
    }
    await using pack = await this.#init.openStick()
    const items = pack.head.apps.map((submission) => () => this.#take(pack, submission, onProgress))
    if (pack.head.image !== null) items.push(() => this.#init.upgrade(pack, onProgress))
    for (const take of items.slice(outcomes.length)) outcomes.push(await this.#outcomeOf(take()))
  }

  async #take({ read }: Pack, submission: Submission, onProgress: OnProgress): Promise<string> {
    const { library, exchange, signal } = this.#init
    const release = releaseIn(submission)
    if (release === undefined) throw refused('it names no release')
    const { name, version } = await library.offer(release, read)
    const title = `${name} ${version}`
    const copy = (): Promise<void> =>
      library.receive(release, { fetch: read, signal, onProgress: (share) => onProgress(title, share) })
    try {
      await exchange.submit(submission, true)
      await copy()
      await exchange.submit(submission)
      return `the site has accepted ${title}`
    } catch (error) {
      if (!hasCode(error, 'ERR_APP_REFUSED')) throw error
      const item = (await exchange.list()).find(
        ({ wanted, running, step }) => (step === 'failed' ? running : wanted)?.release === release,
      )
      if (item === undefined) throw error
      // A restored site may lack the release that it runs.
      await copy()
      if (submission.kind === 'request' && submission.request.serial !== item.serial) throw error
      return `the site already has ${title}`
    }
  }

  async #outcomeOf(work: Promise<string>): Promise<Outcome> {
    try {
      return { isTaken: true, text: await work }
    } catch (error) {
      if (this.#isTemporary(error)) throw error
      return { isTaken: false, text: causeOf(error) }
    }
  }

  #isTemporary(error: unknown): boolean {
    return (
      this.#init.signal.aborted ||
      hasCode(error, 'ERR_NOT_READY', 'ERR_APP_BUSY', 'ERR_APP_MISSING', 'ERR_IMAGES_BUSY')
    )
  }

  /** Another one each time a stick is plugged in. */
  #stickId(): Promise<string | undefined> {
    return stat(join(this.#init.root, appPaths.stick)).then(
      ({ ino, birthtimeMs }) => `${ino} ${birthtimeMs}`,
      () => undefined,
    )
  }
}

function isFirstInstallation({ serial, running }: AppItem): boolean {
  return serial === 0 && running === null
}
