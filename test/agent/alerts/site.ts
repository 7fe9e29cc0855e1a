import { Alerter, type AlerterInit } from '../../../src/agent/features/alerts/alerter.ts'
import { isFiring, isMissed } from '../../../src/agent/features/alerts/log.ts'
import type { Alert } from '../../../src/agent/features/alerts/wire.ts'
import { type Codec, decodeStrict, encodeCanonical } from '../../../src/core/model/codec.ts'
import { runControllers, silent } from '../../support/controllers.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const servers = ['h1', 'h2', 'h3']
const config = { webhookUrl: 'w', heartbeatUrl: 'h', format: 'json', afterMs: 300_000, heartbeatMs: 300_000 }

/** The alerters of three servers and some workers, in virtual time. */
export class AlertingSite {
  readonly time = new VirtualTime()
  readonly nodes = new Map<string, { alerter: Alerter; stop: AbortController }>()
  /** False conditions by node, as `Type/Reason`. */
  problems: Record<string, readonly string[]> = {}
  rollout: { reason: string; nodes: { nodeId: string; progress: string }[] } | null = null
  cutOff = ''
  mute = ''
  lockedOut = ''
  /** Why a node's request fails. */
  fault: (node: string, target: 'webhook' | 'heartbeat', alerts: number) => Error | false = () => false
  requests = 0
  beats = 0
  #heard: string[] = []
  readonly #stoppedAt = new Map<string, number>()
  readonly #disks = new Map<string, unknown>()
  readonly #planned: readonly { nodeId: string; role: string }[]

  constructor(count = 4) {
    this.#planned = Array.from({ length: count }, (_, at) => ({
      nodeId: `h${at + 1}`,
      role: at < 3 ? 'control-plane' : 'worker',
    }))
  }

  /** Returns the messages of that time. `+` fires, `-` is resolved, and `±` is both at once. */
  async minutes(count: number): Promise<readonly string[]> {
    this.#heard = []
    await this.time.pass(count * 60_000)
    return this.#heard
  }

  stop(...names: string[]): void {
    for (const name of names) {
      this.nodes.get(name)!.stop.abort()
      this.#stoppedAt.set(name, this.time.now())
      this.nodes.delete(name)
    }
  }

  async start(...names: string[]): Promise<void> {
    for (const self of names) {
      const stop = new AbortController()
      const alerter = new Alerter({ ...this.#portsOf(self), signal: stop.signal } as AlerterInit)
      await alerter.load()
      this.nodes.set(self, { alerter, stop })
      runControllers([alerter, alerter.webhook, alerter.heartbeat], this.time, stop)
    }
  }

  #portsOf(self: string): object {
    const bootedAt = this.time.now()
    const livenessOf = (id: string) =>
      id === self || (this.nodes.has(id) && ![id, self].includes(this.cutOff)) ? 'alive' : 'dead'
    const call = async (target: 'webhook' | 'heartbeat', alerts = 0) => {
      const fault = this.fault(self, target, alerts)
      this.requests += Number(target === 'webhook')
      await this.time.sleep(200)
      if (fault) throw fault
    }
    const sign = (alert: Alert) => (isFiring(alert) ? '+' : isMissed(alert) ? '±' : '-')
    return {
      self,
      config,
      logger: silent,
      isLockedOut: () => self === this.lockedOut,
      time: {
        now: () => this.time.now() - bootedAt,
        wallMs: () => this.time.wallMs(),
        sleep: this.time.sleep.bind(this.time),
      },
      glance: () => ({
        chain: { newest: { plan: { header: { voters: servers }, body: { assignments: this.#planned } } } },
        membership: {
          members: this.#planned.map((record) => ({ record, liveness: livenessOf(record.nodeId) })),
        },
      }),
      file: {
        load: async () => this.#disks.get(self),
        save: async (all: unknown) => this.#disks.set(self, all),
      },
      observer: {
        refresh: async () => undefined,
        site: () => this.#siteFrom(self, livenessOf),
        ask: async (to: string, _topic: string, codec: Codec<object>) =>
          decodeStrict(codec, encodeCanonical(this.nodes.get(to)!.alerter.state())),
      },
      receivers: {
        beat: () => call('heartbeat').then(() => this.beats++),
        notify: (alerts: Alert[]) =>
          call('webhook', alerts.length).then(() =>
            this.#heard.push(alerts.map((one) => sign(one) + one.id).join(' ')),
          ),
      },
    }
  }

  #siteFrom(self: string, livenessOf: (id: string) => string): object {
    const hasQuorum = servers.filter((id) => livenessOf(id) === 'alive').length >= 2
    const common = hasQuorum ? [] : ['EtcdQuorum/NoQuorum', 'VotersQuorum/NoMajority', 'K3sReady/Starting']
    const nodes = this.#planned.map(({ nodeId, role }) => {
      const problems = [...common, ...(this.problems[nodeId] ?? [])].map((message) => {
        const [type, reason] = message.split('/')
        return { type, reason, message, hint: '' }
      })
      const report = { ready: problems.every(({ type }) => type !== 'K3sReady'), problems }
      const liveness = livenessOf(nodeId)
      const knowledge = liveness === 'alive' && nodeId !== this.mute ? 'current' : 'silent'
      return {
        nodeId,
        name: nodeId,
        role,
        voter: servers.includes(nodeId),
        liveness,
        knowledge,
        report,
        since: this.#stoppedAt.get(nodeId),
      }
    })
    return { now: this.time.now(), via: { name: self }, rollout: this.rollout, nodes }
  }
}
