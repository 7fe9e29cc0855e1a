import type { AlertList, AlertTest } from '../../../api/alert-resources.ts'
import { apiVersion } from '../../../api/resources.ts'
import type { AlertsConfig } from '../../../config/alerts.ts'
import { decodeTree } from '../../../core/model/codec.ts'
import { orElse } from '../../../core/model/or-else.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import { messageOf } from '../../../errors/index.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import { Refusal } from '../../../system/refusal.ts'
import { within } from '../../../system/time.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { SiteObserver } from '../site/observer.ts'
import { Detector } from './detector.ts'
import { testAlertName } from './formats.ts'
import { isFiring, isUndelivered, isWithdrawn, itemOf, merged, withdrawn } from './log.ts'
import { alertingNodes, Peers, reachesMajority, trustMs } from './peers.ts'
import { type Receivers, withoutSecretHost } from './receivers.ts'
import { Sender } from './sender.ts'
import { type Alert, alertsCodec, type AlertState } from './wire.ts'

/** A node that has just started has yet to meet the others, and to agree with them on the time. */
const settleMs = 30_000
/** What becomes due in this time after a message shares the next one. */
const batchMs = 5_000
/** Alertmanager forgets its alerts when it restarts. */
const repeatMs = 60_000
/** A hanging disk is a reason to call for help, and must not prevent that. */
const saveMs = 1_000
/** After about an hour of retries, the missing heartbeat is the only way left to call somebody. */
const failuresBeforeSilence = 20

export interface AlerterInit extends Uses<'self' | 'glance' | 'time' | 'logger' | 'signal'> {
  readonly config: AlertsConfig
  readonly observer: Pick<SiteObserver, 'ask' | 'refresh' | 'site'>
  readonly receivers: Pick<Receivers, 'notify' | 'beat'>
  /** Such a node still has its old plan. It would report all others as dead, and keep the heartbeat going. */
  readonly isLockedOut: () => boolean
  readonly file: Pick<JsonCache<unknown>, 'load' | 'save'>
}

/** Keeps the site's alerts together with a few other nodes. One of them watches the site, and any may send. */
export class Alerter implements Controller {
  readonly name = 'alerts'
  readonly everyMs = 4_000
  readonly webhook: Sender
  readonly heartbeat: Sender
  readonly #init: AlerterInit
  readonly #peers: Peers
  readonly #detector: Detector
  readonly #startedAt: number
  #alerts: readonly Alert[] = []
  #passedAt = Number.NEGATIVE_INFINITY
  #activeSinceMs: number | null = null
  #majoritySinceMs: number | null = null
  #saving: Promise<void> | undefined

  constructor(init: AlerterInit) {
    const { config, time, receivers } = init
    this.#init = init
    this.#startedAt = time.now()
    this.#detector = new Detector(config.afterMs, time)
    const peers = (this.#peers = new Peers(init, () => this.state()))
    this.webhook = new Sender({
      ...init,
      peers,
      target: 'webhook',
      pauseMs: batchMs,
      isWanted: () =>
        this.#isWaiting() ||
        (time.now() - (this.webhook.latest?.at ?? 0) >= repeatMs && this.#toSend().length > 0),
      send: () => this.#notify(this.#toSend()),
    })
    this.heartbeat = new Sender({
      ...init,
      peers,
      target: 'heartbeat',
      // Some receivers take a heartbeat that is a second late as missing.
      pauseMs: Math.round(0.9 * config.heartbeatMs),
      isWanted: () => config.heartbeatUrl !== undefined && !this.#isGagged(),
      send: () => receivers.beat(),
    })
  }

  async load(): Promise<void> {
    const stored = await this.#init.file.load()
    this.#add(orElse(() => decodeTree(alertsCodec, stored), []))
  }

  state(): AlertState {
    const now = this.#init.time.now()
    const isCurrent = now - this.#passedAt <= trustMs
    return {
      now,
      activeSinceMs: isCurrent ? this.#activeSinceMs : null,
      majoritySinceMs: isCurrent ? this.#majoritySinceMs : null,
      alerts: this.#alerts,
      webhook: this.webhook.attempt,
      heartbeat: this.heartbeat.attempt,
    }
  }

  async reconcile(): Promise<void> {
    const { self, glance, observer, config, isLockedOut } = this.#init
    if (!alertingNodes(glance()).includes(self) || isLockedOut())
      return void this.#detector.observe(this.#alerts)
    const wasWatcher = this.#peers.watcher === self
    await Promise.all([this.#pull(), wasWatcher && observer.refresh('site')])
    this.#notePass()
    const majorities = this.#peers.all.flatMap(({ state }) => state.majoritySinceMs ?? [])
    this.#add(withdrawn(this.#alerts, Math.min(...majorities) - config.afterMs))
    const site = wasWatcher && this.#peers.watcher === self ? observer.site() : undefined
    this.#add(this.#detector.observe(this.#alerts, site, this.#majoritySinceMs === null ? self : ''))
    await this.#save()
    for (const { wakeup } of [this.webhook, this.heartbeat]) wakeup.wake()
  }

  /** Undefined on a node that leaves alerts to others. */
  condition(): ConditionDraft | undefined {
    if (this.state().activeSinceMs === null) return undefined
    const faults = this.#faults()
    if (faults.length === 0)
      return draft('AlertsDelivered', 'true', 'Delivered', 'No alert or heartbeat has failed.')
    const hint = 'muster keeps trying. Check the uplink and `muster.alerts`, then run `muster alerts test`.'
    return draft('AlertsDelivered', 'false', 'ReceiverFailed', faults.join(' '), hint)
  }

  async list(): Promise<AlertList> {
    await this.#pull()
    const items = this.#alerts
      .filter((alert) => !isWithdrawn(alert))
      .map((alert) => ({ ...itemOf(alert), delivered: !isUndelivered(alert) }))
    return { apiVersion, kind: 'AlertList', items, faults: this.#faults() }
  }

  /** Sends from this node, even if another one is the sender. */
  async test(node: string): Promise<AlertTest> {
    const { config, receivers, time } = this.#init
    const attempts = [
      ['webhook', config.webhookUrl, () => receivers.notify([testAlert(node, time.wallMs())])],
      ['heartbeat', config.heartbeatUrl, () => receivers.beat()],
    ] as const
    const items = attempts
      .filter(([, url]) => url !== undefined)
      .map(async ([target, url, send]) => ({
        target,
        host: withoutSecretHost(new URL(url!).host, new URL(url!)),
        fault: await send().then(() => '', messageOf),
      }))
    return { apiVersion, kind: 'AlertTest', node, format: config.format, items: await Promise.all(items) }
  }

  #notePass(): void {
    const { time, glance } = this.#init
    const { now, activeSinceMs, majoritySinceMs } = this.state()
    if (now - this.#startedAt < settleMs) return
    const wallMs = Math.max(0, Math.round(time.wallMs()))
    this.#activeSinceMs = activeSinceMs ?? wallMs
    this.#majoritySinceMs = reachesMajority(glance()) ? (majoritySinceMs ?? wallMs) : null
    this.#passedAt = now
  }

  #toSend(): readonly Alert[] {
    const { webhookUrl, format } = this.#init.config
    if (webhookUrl === undefined) return []
    return this.#alerts.filter(
      (alert) => isUndelivered(alert) || (format === 'alertmanager' && isFiring(alert)),
    )
  }

  #isWaiting(): boolean {
    return this.#toSend().some(isUndelivered)
  }

  #isGagged(): boolean {
    return this.#isWaiting() && (this.webhook.latest?.failures ?? 0) >= failuresBeforeSilence
  }

  #faults(): readonly string[] {
    const isPaused = this.#init.config.heartbeatUrl !== undefined && this.#isGagged()
    return [
      this.#toSend().length > 0 && this.webhook.latest?.fault,
      isPaused ? 'The heartbeat pauses until the alerts are delivered.' : this.heartbeat.latest?.fault,
    ].flatMap((fault) => fault || [])
  }

  async #notify(alerts: readonly Alert[]): Promise<void> {
    try {
      await this.#init.receivers.notify(alerts)
    } catch (error) {
      // A message that is too large would block the queue for ever.
      const waiting = alerts.filter(isUndelivered)
      const mayBeTooLarge =
        error instanceof Refusal && [400, 413].includes(error.status) && waiting.length > 1
      if (!mayBeTooLarge) throw error
      return this.#notify(waiting.slice(0, waiting.length >> 1))
    }
    this.#add(alerts.map((alert) => ({ ...alert, delivered: alert.sequence })))
    await this.#save()
  }

  #pull(): Promise<void> {
    return this.#peers.refresh(({ alerts }) => this.#add(alerts))
  }

  #add(alerts: readonly Alert[]): void {
    if (alerts.length > 0) this.#alerts = merged(this.#alerts, alerts)
  }

  /** What a running write misses, the next pass saves. */
  async #save(): Promise<void> {
    const { file, time } = this.#init
    this.#saving ??= file.save(this.#alerts).finally(() => (this.#saving = undefined))
    await within(time, saveMs, this.#saving)
  }
}

function testAlert(node: string, nowMs: number): Alert {
  return {
    id: `${testAlertName}/${nowMs}`,
    name: testAlertName,
    reason: 'Requested',
    severity: 'warning',
    nodeId: '',
    node,
    message: 'This is a test from `muster alerts test`.',
    hint: 'There is nothing to do.',
    sequence: 1,
    delivered: 0,
    startMs: nowMs,
    endMs: null,
    flaps: 0,
    minority: '',
  }
}
