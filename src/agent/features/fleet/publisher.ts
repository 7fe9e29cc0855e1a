import type { SiteStatus } from '../../../api/fleet-resources.ts'
import { signStatus, statusName } from '../../../api/signed-status.ts'
import type { BackupFiles } from '../../../components/backups.ts'
import { fromHex } from '../../../core/model/bytes.ts'
import { boolean, ownState } from '../../../core/model/codec.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import { sentence } from '../../../core/status/phrases.ts'
import { messageOf } from '../../../errors/index.ts'
import { backoffMs } from '../../../system/backoff.ts'
import { askedPauseMs } from '../../../system/refusal.ts'
import { type Controller, Wakeup } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { liveNodes } from '../alerts/peers.ts'
import type { SiteObserver } from '../site/observer.ts'

const answerCodec = ownState({ isWriting: boolean })

/** The pause after a first failure. It grows up to the interval. */
const retryMs = 1_000

export interface PublisherInit extends Uses<'self' | 'glance' | 'view' | 'token' | 'time' | 'signal'> {
  readonly intervalMs: number
  readonly observer: Pick<SiteObserver, 'ask' | 'serve'>
  readonly writeStatus: NonNullable<BackupFiles['writeStatus']>
}

/** Writes the status when it is due or has news, unless a server before this one in the plan does that with success. */
export class Publisher implements Controller {
  readonly name = 'fleet-status'
  readonly wakeup: Wakeup = new Wakeup()
  /** Undefined on a node that leaves the status to another. */
  condition: ConditionDraft | undefined
  readonly #init: PublisherInit
  #offered: SiteStatus | undefined
  #written: { readonly at: number; readonly news: string } | undefined
  #failures = 0
  #retryAt = Number.NEGATIVE_INFINITY

  constructor(init: PublisherInit) {
    this.#init = init
    init.observer.serve('fleet', () => ({ isWriting: this.#ageMs() < 2 * init.intervalMs }))
  }

  offer(status: SiteStatus | undefined): void {
    this.#offered = status
    this.wakeup.wake()
  }

  async reconcile(): Promise<void> {
    const { time, intervalMs, view } = this.#init
    const status = this.#offered
    if (status === undefined || (await this.#isPreceded())) {
      this.#written = this.condition = undefined
      return
    }
    const news = newsOf(status, view().secrets[0])
    const isDue = this.#written?.news !== news || this.#ageMs() >= 0.9 * intervalMs
    if (isDue && time.now() >= this.#retryAt) await this.#write(status, news)
  }

  #ageMs(): number {
    return this.#init.time.now() - (this.#written?.at ?? Number.NEGATIVE_INFINITY)
  }

  async #isPreceded(): Promise<boolean> {
    const { self, glance, observer } = this.#init
    const servers = liveNodes(glance(), 'control-plane')
    const answers = await Promise.all(
      servers.slice(0, servers.indexOf(self)).map((id) => observer.ask(id, 'fleet', answerCodec)),
    )
    return answers.some((answer) => typeof answer !== 'string' && answer.isWriting)
  }

  async #write(status: SiteStatus, news: string): Promise<void> {
    const { self, view, token, writeStatus, time, signal, intervalMs } = this.#init
    const { networkId, secrets } = view()
    const content = signStatus(status, secrets[0] === undefined ? token.secret : fromHex(secrets[0]))
    try {
      await writeStatus({ name: statusName(networkId), content, writer: self }, signal)
      this.#written = { at: time.now(), news }
      this.#failures = 0
      this.condition = draft(
        'StatusPublished',
        'true',
        'Published',
        "The off-site target has the site's status.",
      )
    } catch (error) {
      const pauseMs = backoffMs({ firstMs: retryMs, maxMs: intervalMs }, this.#failures++)
      this.#written = undefined
      this.#retryAt = time.now() + Math.max(askedPauseMs(error), pauseMs)
      this.condition = draft(
        'StatusPublished',
        'false',
        'TargetFailed',
        sentence(`the site's status cannot be written off-site: ${messageOf(error)}`),
        'Check the uplink and `muster.backup`. The target must allow overwriting a file.',
      )
    }
  }
}

/** What must not wait for the next interval. */
function newsOf({ problems, releases, isUpdating }: SiteStatus, secret: string | undefined): string {
  return JSON.stringify([
    problems.map(({ name, node }) => [name, node]),
    releases.map(({ ids, channel, healthyMs }) => [ids, channel, healthyMs === 0]),
    isUpdating,
    secret,
  ])
}
