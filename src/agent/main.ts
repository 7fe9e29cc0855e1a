import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import type { Components, ComponentsInit, Logger } from '../components/index.ts'
import { createComponents, createLogger, tokenPrimitives } from '../components/index.ts'
import { exitOnUncaught } from '../components/uncaught.ts'
import { ConditionLog } from '../core/status/condition-log.ts'
import { keysOf } from '../core/token/key-schedule.ts'
import { errorText } from '../errors/index.ts'
import { aborted, realTime } from '../system/time.ts'
import { Agent } from './agent.ts'
import { Dates } from './api/dates.ts'
import { ApiServer } from './api/server.ts'
import { createNode } from './create-node.ts'
import { createFeatures, type Features } from './features.ts'
import { LogTap } from './features/events/log-tap.ts'
import { FailedStarts } from './failed-starts.ts'
import type { K3sSteps } from './local-k3s.ts'
import type { AgentOptions } from './options.ts'
import type { OwnConfig } from './own-config.ts'
import { configOf, hostnameOf, openOwnConfig } from './own-config.ts'
import type { Context } from './runtime/feature.ts'
import { Runtime } from './runtime/runtime.ts'
import { agentStatus } from './status.ts'
import { contradictions, loadToken } from './token-config.ts'

/** What an agent runs on, if not on this machine. */
export interface AgentHost {
  /** Called at every start, also after a restart with another configuration. */
  readonly createComponents: (init: ComponentsInit) => Promise<Components>
  readonly logger: Logger
  /** Replaces the socket. Called at every start with a function that serves the API on a connection. */
  readonly listen: (accept: (connection: Duplex) => void) => void
}

/** Runs the agent until the signal aborts, then stops it cleanly. Throws if it cannot start or go on. */
export async function runAgent(options: AgentOptions, signal: AbortSignal, host?: AgentHost): Promise<void> {
  const failedStarts = new FailedStarts(host ? undefined : process.env['RUNTIME_DIRECTORY'])
  try {
    while (!signal.aborted) {
      const own = await openOwnConfig(options)
      try {
        await run(options, own, { end: signal, failedStarts, host, onStarted: options.onStarted })
      } catch (error) {
        if (signal.aborted || (await own.site.tried()) === undefined) throw error
        await own.site.conclude({ end: 'bad', awaited: errorText(error) })
      }
    }
  } catch (error) {
    failedStarts.add(signal)
    throw error
  }
}

/** What outlasts a restart of the agent. */
interface Lifetime {
  readonly end: AbortSignal
  readonly failedStarts: FailedStarts
  readonly host: AgentHost | undefined
  readonly onStarted: AgentOptions['onStarted']
}

/** One start of the agent: configuration, adapters, core, features. */
async function run(options: AgentOptions, ownConfig: OwnConfig, lifetime: Lifetime): Promise<void> {
  const beganAt = realTime.now()
  const { root, services, program } = options
  const { host } = lifetime
  const config = configOf(ownConfig, options)
  const tap = new LogTap(host?.logger ?? createLogger(config.logLevel, options.logFormat))
  const { logger } = tap
  if (ownConfig.note !== '') logger.info({ reason: 'SiteConfig' }, ownConfig.note)
  const token = loadToken(config, root)
  for (const { path, message } of contradictions(config, token))
    logger.warn({ reason: 'TokenContradicted' }, `${String(path)} ${message}`)
  const keys = keysOf(token, tokenPrimitives)
  const settings = { root, services, config, ownConfig, token, keys, logger, tap }
  const ending = new AbortController()
  let features: Features
  const components = await (host?.createComponents ?? createComponents)({
    ...settings,
    backups: () => features.backups,
    secret: token.secret,
    previousSecret: (await ownConfig.site.previousToken(keys.networkId))?.secret,
    rolledOutSecret: (await ownConfig.site.rolledOutToken())?.secret,
    k3sPath: options.k3sPath ?? config.k3s.path,
    hostname: hostnameOf(config, root),
    tokenPeers: token.bootstrapPeers,
    forwarder: program && { program, ending: lifetime.end, onNewAddress: () => ending.abort('restart') },
  })
  try {
    const { time, network } = components
    const node = await createNode(components, settings)
    const agent = new Agent({ ...components, node, logger })
    const conditions = new ConditionLog()
    const context: Context = {
      ...components,
      ...settings,
      agent,
      runtime: new Runtime({ time, logger, signal: ending.signal }),
      dates: new Dates(time),
      now: () => time.now(),
      startedAt: host ? time.now() : beganAt,
      view: () => agent.view(),
      glance: () => node.glance(),
      connected: () => network.peers().flatMap((peer) => (peer.connected ? [peer.id] : [])),
      status: () => agentStatus(context, features.all, conditions),
      signal: ending.signal,
      restart: (error = 'restart') => ending.abort(error),
    }
    features = await createFeatures(context)
    await serve(context, features, ending, lifetime)
  } finally {
    // Also after a failed start: an open timer or socket would keep the process alive, and nothing would restart it.
    ending.abort()
    await components.close()
  }
}

/** Runs until the process must exit, or the agent must restart with a different configuration. */
async function serve(
  { agent, runtime, distribution, notifier, logger, root, config }: Context,
  { all, routes, system }: Features,
  ending: AbortController,
  { end, failedStarts, host, onStarted }: Lifetime,
): Promise<void> {
  const api = new ApiServer(routes, join(root, config.socket))
  const k3s = all.reduce<K3sSteps>((inner, feature) => feature.aroundK3s?.(inner) ?? inner, distribution)
  const asked = AbortSignal.any([end, ending.signal])
  try {
    if (host === undefined) {
      exitOnUncaught(logger)
      await api.start()
    } else host.listen((connection) => api.accept(connection))
    for (const feature of all) await feature.start?.()
    runtime.start(...(await agent.start(k3s, system)), ...all.flatMap(({ controllers = [] }) => controllers))
    logger.info({ reason: 'Started' }, 'agent started')
    failedStarts.forget()
    notifier.notify({ ready: true, status: 'discovering other nodes' })
    onStarted?.()
    const failure = await Promise.race([aborted(asked), agent.failure])
    if (failure !== undefined) {
      logger.error({ reason: 'Failed' }, errorText(failure))
      notifier.notify({ stopping: true })
      throw failure
    }
    if (ending.signal.reason instanceof Error) throw ending.signal.reason
    if (!end.aborted)
      return logger.info({ reason: 'StartingAgain' }, 'restarting the agent with a different configuration')
    logger.info(
      { reason: 'Stopping' },
      'agent stopping; k3s keeps running, and the overlay too for three minutes',
    )
    notifier.notify({ stopping: true })
  } finally {
    const isClean = asked.aborted
    ending.abort()
    const stopped = runtime.stopped()
    for (const feature of all.toReversed()) await feature.stop?.(isClean)
    await agent.stop()
    await stopped
    await api.stop()
  }
}
