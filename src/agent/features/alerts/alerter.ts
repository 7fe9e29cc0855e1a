import type { AlertList, AlertTest } from '../../../api/alert-resources.ts'
import { apiVersion } from '../../../api/resources.ts'
import type { AlertsConfig } from '../../../config/alerts.ts'
import { decodeTree } from '../../../core/model/codec.ts'
import { orElse } from '../../../core/model/or-else.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import { messageOf } from '../../../errors/index.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import { within } from '../../../system/time.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { SiteObserver } from '../site/observer.ts'
import { Detector } from './detector.ts'
import { findingsIn } from './findings.ts'
import { testAlertName } from './formats.ts'
import { isFiring, isUndelivered, itemOf, merged, withoutIllusions } from './log.ts'
import { alertingNodes, Peers, reachesMajority, trustMs } from './peers.ts'
import type { Receivers } from './receivers.ts'
import { Sender } from './sender.ts'
import { type Alert, alertsCodec, type AlertState } from './wire.ts'

/** A node that has just started has yet to meet the others, and one that keeps restarting must not take the job. */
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
  readonly observer: Pick<SiteObserver, 'askAlerts' | 'refresh' | 'site'>
  readonly receivers: Pick<Receivers, 'notify' | 'beat'>
  /** Such a node still has its old plan. It would report all others as dead, and keep the heartbeat going. */
  readonly isLockedOut: () => boolean
  readonly file: Pick<JsonCache<unknown>, 'load' | 'save'>
}

/** Keeps the site's alerts together with a few other nodes. The first of them watches the site, and any may send. */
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
      send: () => this.#notify(),
    })
    this.heartbeat = new Sender({
      ...init,
      peers,
      target: 'heartbeat',
      pauseMs: config.heartbeatMs,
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
    return {
      now,
      isActive: now - this.#startedAt >= settleMs && now - this.#passedAt <= trustMs,
      alerts: this.#alerts,
      webhook: this.webhook.attempt,
      heartbeat: this.heartbeat.attempt,
    }
  }

  async reconcile(): Promise<void> {
    const { self, glance, observer, time, isLockedOut } = this.#init
    if (!alertingNodes(glance()).includes(self) || isLockedOut())
      return void this.#detector.observe(this.#alerts, undefined)
    const isFirst = (): boolean => this.#peers.all.find(({ state }) => state.isActive)?.nodeId === self
    const wasFirst = isFirst()
    await Promise.all([this.#pull(), wasFirst && observer.refresh('site')])
    const findings = wasFirst && isFirst() ? findingsIn(observer.site()) : undefined
    const hasMajority = reachesMajority(glance())
    if (hasMajority) this.#add(withoutIllusions(this.#alerts))
    this.#add(this.#detector.observe(this.#alerts, findings, hasMajority ? '' : self))
    await this.#save()
    this.#passedAt = time.now()
    for (const { wakeup } of [this.webhook, this.heartbeat]) wakeup.wake()
  }

  /** Undefined on a node that leaves alerts to others. */
  condition(): ConditionDraft | undefined {
    if (!this.state().isActive) return undefined
    const faults = this.#faults()
    if (faults.length === 0)
      return draft('AlertsDelivered', 'true', 'Delivered', 'No alert or heartbeat has failed.')
    const hint = 'muster keeps trying. Check the uplink and `muster.alerts`, then run `muster alerts test`.'
    return draft('AlertsDelivered', 'false', 'ReceiverFailed', faults.join(' '), hint)
  }

  async list(): Promise<AlertList> {
    await this.#pull()
    const items = this.#alerts
      // Those that were withdrawn never lasted.
      .filter(({ startMs, endMs }) => startMs !== endMs)
      .map((alert) => ({ ...itemOf(alert), delivered: !isUndelivered(alert) }))
    return { apiVersion, kind: 'AlertList', items, faults: this.#faults() }
  }

  /** Sends from this node, whoever's turn it is. */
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
        host: new URL(url!).host,
        fault: await send().then(() => '', messageOf),
      }))
    return { apiVersion, kind: 'AlertTest', node, items: await Promise.all(items) }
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

  async #notify(): Promise<void> {
    const alerts = this.#toSend()
    await this.#init.receivers.notify(alerts)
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
    message: 'Somebody has run `muster alerts test`.',
    hint: 'There is nothing to do.',
    sequence: 1,
    delivered: 0,
    startMs: nowMs,
    endMs: null,
    flaps: 0,
    minority: '',
  }
}
