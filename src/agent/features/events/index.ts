import { join } from 'node:path'
import type { Components, Logger } from '../../../components/index.ts'
import type { AgentConfig } from '../../../config/index.ts'
import type { Instant } from '../../../core/model/ids.ts'
import type { MachineProtection } from '../../../core/model/protection.ts'
import { shownSystem } from '../../../core/model/rollout.ts'
import type { SignedStatement } from '../../../core/model/statement.ts'
import type { NodeGlance, NodeView } from '../../../core/node.ts'
import type { NodeStatus } from '../../../core/status/types.ts'
import { errorText } from '../../../errors/index.ts'
import { version } from '../../../version.ts'
import type { Agent } from '../../agent.ts'
import { presentPeers, presentStatus } from '../../api/present.ts'
import type { createTimekeeping } from '../clock/index.ts'
import { Journal } from './journal.ts'
import type { LogTap } from './log-tap.ts'
import { Recorder } from './recorder.ts'
import { machineBoot, startEvents } from './start-events.ts'
import { SiteObserver } from '../site/observer.ts'
import { Scrubber } from '../site/scrub.ts'
import { secretsOf } from '../site/secrets.ts'
import { supportFiles } from '../site/support.ts'
import { readUsage } from '../site/usage.ts'

/** What `createObserving` needs. */
export interface ObservingInit {
  readonly agent: Pick<Agent, 'view' | 'watch'>
  readonly glance: () => NodeGlance
  readonly status: () => NodeStatus
  readonly protection: () => MachineProtection | undefined
  readonly components: Components
  readonly config: AgentConfig
  /** The secrets that this node derives from its token. */
  readonly keys: object
  readonly root: string
  readonly services: 'systemd' | 'process'
  readonly time: Awaited<ReturnType<typeof createTimekeeping>>
  readonly tap: LogTap
  /** When this start began. */
  readonly startedAt: Instant
  readonly logger: Logger
}

/** The parts of the agent that only watch: the site view, events and metrics. A failure in them stops nothing else. */
export interface Observing {
  readonly site: SiteObserver
  /** Call it every second, or every few in a large site. */
  onStatus(status: NodeStatus): void
  /** Call it for a signed request that the core has accepted. */
  onRequest(signed: SignedStatement): void
  /** Call it before the agent starts. */
  start(): Promise<void>
  /** @param isClean the agent was asked to stop, and has not failed */
  stop(isClean: boolean): Promise<void>
}

export async function createObserving(init: ObservingInit): Promise<Observing> {
  const { agent, components, config, root, status, time, logger } = init
  const view = (): NodeView => agent.view()
  const timeMs = (): number => Date.now()
  const secrets = secretsOf({ config, keys: { ...init.keys, ...components.privateKeys }, root, view })
  const scrubber = new Scrubber(secrets)
  const scrub = (text: string): string => scrubber.text(text)
  const journal = await Journal.open({
    directory: join(root, config.stateDirectory),
    self: components.self,
    onFailure: (detail) =>
      logger.warn({ reason: 'EventsNotWritten' }, `events are kept in memory only: ${detail}`),
  })
  const recorder = new Recorder({ journal, view, timeMs, scrub, logger })
  const site = new SiteObserver({
    port: components.site,
    crypto: components.crypto,
    view,
    status,
    usage: () => readUsage(root),
    protection: init.protection,
    entries: () => journal.entries,
    scrub,
    timeMs,
    support: async () => {
      const logs = await (await import('../../../components/logs.ts')).readLogs(root, init.services)
      const peers = presentPeers(view(), components.network.peers())
      const own = { ...config, saidBy: undefined, specInForce: view().spec }
      const known = secrets(true)
      const input = { ...logs, status: presentStatus(view(), status()), peers, config: own }
      return supportFiles(input, new Scrubber(() => known))
    },
  })
  let lastFailure = ''
  const guarded = (work: () => void): void => {
    try {
      work()
    } catch (error) {
      if (errorText(error) !== lastFailure) logger.error({ reason: 'EventsNotRecorded' }, errorText(error))
      lastFailure = errorText(error)
    }
  }
  let isRunning = false
  let endMetrics = (): void => undefined
  const record = (work: () => void): void => (isRunning ? guarded(work) : undefined)
  return {
    site,
    onStatus: (current) => record(() => recorder.observe(current)),
    onRequest: (signed) => record(() => recorder.request(signed)),
    start: async () => {
      const facts = {
        version,
        image: shownSystem(view().own)?.version ?? '',
        machineBoot: await machineBoot(),
      }
      isRunning = true
      for (const draft of startEvents(journal.entries, facts, components.boot.counter === 1))
        record(() => recorder.record({ ...draft, at: init.startedAt }))
      init.tap.listen((reason, message) => record(() => recorder.logged(reason, message)))
      agent.watch(() => record(() => recorder.observePlan(init.glance().chain)))
      if (config.metrics === undefined) return
      const { serveMetrics } = await import('../metrics/index.ts')
      const read = () => ({
        view: view(),
        status: status(),
        timeMs: timeMs(),
        clock: time.clock.state,
        certificates: time.k3s.certificates,
        events: recorder.counts,
      })
      endMetrics = serveMetrics(config.metrics, read, logger)
    },
    stop: async (isClean) => {
      endMetrics()
      if (isClean) record(() => recorder.record({ code: 'AgentStopped', text: 'stopped its agent.' }))
      isRunning = false
      await journal.flush()
    },
  }
}
