import { existsSync, readFileSync } from 'node:fs'
import { uptime } from 'node:os'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import type { Components, ComponentsInit, LogFormat, Logger } from '../components/index.ts'
import { createComponents, createLogger, isStreamFault, tokenPrimitives } from '../components/index.ts'
import { joinTicketOfVoucher } from '../components/vouchers.ts'
import type { AgentConfig } from '../config/index.ts'
import {
  formatDiagnostic,
  readConfig,
  renderTemplate,
  siteText,
  withEnvironmentFiles,
} from '../config/index.ts'
import { overlayDeviceName } from '../core/k3s/files.ts'
import { splitRelays } from '../core/model/relay.ts'
import type { NodeGlance } from '../core/node.ts'
import { ClusterNode } from '../core/node.ts'
import { overlayMtu, underlayMtuDefault } from '../core/overlay/mtu.ts'
import type { NodeStatus } from '../core/status/types.ts'
import { keysOf } from '../core/token/key-schedule.ts'
import { errorText, MusterError } from '../errors/index.ts'
import { JsonCache } from '../system/json-cache.ts'
import { Agent } from './agent.ts'
import { ApiAddressController } from './features/api-address/index.ts'
import { Intake } from './features/releases/intake.ts'
import { ApiServer } from './api/server.ts'
import { BackupController } from './features/backups/controller.ts'
import type { ClockController } from './features/clock/controller.ts'
import { createTimekeeping } from './features/clock/index.ts'
import { startEncryption } from './features/encryption/index.ts'
import { LogTap } from './features/events/log-tap.ts'
import { FailedStarts } from './failed-starts.ts'
import { startManifestGuard } from './features/manifests/index.ts'
import { NameController } from './features/names/index.ts'
import { startBootProcess } from '../components/netboot.ts'
import { Netboot } from './features/netboot/window.ts'
import { NodeController } from './features/nodes/index.ts'
import { Demotions } from './features/nodes/demotion.ts'
import type { Observing } from './features/events/index.ts'
import { createObserving } from './features/events/index.ts'
import { operatorGate } from './operator-gate.ts'
import type { OwnConfig } from './own-config.ts'
import { isMachine, openOwnConfig } from './own-config.ts'
import { imageKeysOf, shownSystemOf, watchTrial } from './own-image.ts'
import type { ConfigHealth } from './features/releases/config-only.ts'
import { configOnlyInstallations, judgeConfig } from './features/releases/config-only.ts'
import type { ChannelPoller } from './features/releases/channel-poller.ts'
import { channelPollerOf } from './features/releases/index.ts'
import { ReleaseController } from './features/releases/release-controller.ts'
import { bootstrapOf, contradictions, loadToken, specOf, tokenFileRule } from './token-config.ts'
import { startStatusTimer } from './features/status/index.ts'
import { VolumeInventory } from './features/volumes/index.ts'
import { WaitLog } from './features/status/wait-log.ts'
import { runWitness } from './features/witness/index.ts'

/** Drivers and cables can take this long after a boot. The agent starts without them. */
const linksUpWithinMs = 180_000

/** Options of `muster agent`. */
export interface AgentOptions {
  /** Cloud-config files; empty: every `*.yaml` and `*.yml` in `/etc/muster`, in alphabetical order. */
  readonly configFiles: readonly string[]
  /** Prefix of all paths; empty on a machine. */
  readonly root: string
  /** Path of the k3s binary; undefined: as configured. */
  readonly k3sPath: string | undefined
  /** What runs k3s: systemd, or the agent itself with plain processes. */
  readonly services: 'systemd' | 'process'
  readonly logFormat: LogFormat
}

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
        await run(options, own, signal, failedStarts, host)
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

async function run(
  options: AgentOptions,
  own: OwnConfig,
  signal: AbortSignal,
  failedStarts: FailedStarts,
  host: AgentHost | undefined,
): Promise<void> {
  const startedAt = performance.now()
  const config = configOf(own, options)
  const tap = new LogTap(host?.logger ?? createLogger(config.logLevel, options.logFormat))
  const { logger } = tap
  if (own.note !== '') logger.info({ reason: 'SiteConfig' }, own.note)
  const restart = new AbortController()
  const token = loadToken(config, options.root)
  for (const { path, message } of contradictions(config, token))
    logger.warn({ reason: 'TokenContradicted' }, `${String(path)} ${message}`)
  const keys = keysOf(token, tokenPrimitives)
  let ownBackups: BackupController
  const components = await (host?.createComponents ?? createComponents)({
    backups: () => ownBackups,
    config,
    keys,
    secret: token.secret,
    previousSecret: (await own.site.previousToken(keys.networkId))?.secret,
    rolledOutSecret: (await own.site.rolledOutToken())?.secret,
    root: options.root,
    services: options.services,
    k3sPath: options.k3sPath ?? config.k3s.path,
    hostname: hostnameOf(config, options.root),
    tokenPeers: token.bootstrapPeers,
    logger,
  })
  const ended = new AbortController()
  try {
    const isWitness = config.isWitness === true && config.k3s.enabled
    const node = new ClusterNode({
      self: components.self,
      crypto: components.crypto,
      networkId: keys.networkId,
      prefix6: keys.prefix6,
      operatorKey: token.operatorKey,
      bootstrap: bootstrapOf(config, token),
      isBootstrapInToken: token.bootstrap !== undefined,
      bootstrapDelayMs: Math.max(config.bootstrapDelayMs, components.subnetwork?.listenMs ?? 0),
      linkWaitMs: Math.max(0, linksUpWithinMs - uptime() * 1_000),
      ignoredNetworkId: components.subnetwork?.ignored,
      admission: config.admission,
      ...(config.voucher === undefined
        ? {}
        : { pass: joinTicketOfVoucher(config.voucher, keys.networkId, components.self) }),
      secrets: components.secrets,
      clock: Date.now() / 1_000,
      spec: specOf(config, token),
      facts: components.facts,
      isWitness,
      mayStretch: config.mayStretch === true,
      ...(await shownSystemOf(components.installations, logger)),
      birth: components.birth,
      boot: components.boot,
      entropy: components.entropy,
      stored: components.stored,
      overlay: {
        device: overlayDeviceName,
        mtu: config.overlay.mtu ?? overlayMtu(underlayMtuDefault),
        port: components.overlayPort,
        publicKey: components.overlayKey,
      },
      now: components.time.now(),
      quarantine: components.quarantine,
    })
    const { distribution, kubernetes, network, time: clock } = components
    const now = (): number => Math.round(clock.now())
    const view = (): NodeGlance => node.glance()
    const time = await createTimekeeping({ components, config, root: options.root, view, logger })
    const connected = (): readonly string[] =>
      network.peers().flatMap((peer) => (peer.connected ? [peer.id] : []))
    const encryption = await startEncryption(
      { components, config, root: options.root, view, connected, logger },
      ended.signal,
    )
    const backups: BackupController = new BackupController({
      files: components.backupFiles,
      distribution,
      chunks: components.chunks,
      state: components.store,
      crypto: components.crypto,
      siteConfig: () => own.site.own().then((file) => file && siteText(file.text)),
      view,
      connected,
      recoveryKeys: encryption.records,
      show: (shown) => agent.showBackups(shown),
      logger,
      time: components.time,
    })
    ownBackups = backups
    const manifests = startManifestGuard(
      { manifests: kubernetes.manifests, root: options.root, config, site: own.site, view, logger },
      ended.signal,
    )
    const demotions = new Demotions({
      distribution: manifests.guarding(time.k3s.distribution()),
      nodes: kubernetes.nodes,
      view,
      now,
    })
    const installations =
      components.installations ??
      configOnlyInstallations({
        site: own.site,
        checkHealth: () => checkHealth(),
        restartAgent: () => restart.abort(),
      })
    const system = new ReleaseController({
      installations,
      distribution,
      chunks: backups.sharedChunks(),
      origin: (chunk) => poller.fetch(chunk),
      backups,
      pods: { watch: () => nodeController.podHealth.watch() },
      run: components.run,
      node: {
        restart: (limitMs) => nodeController.own.restart(limitMs),
        stay: (purpose) => nodeController.own.stay(purpose),
      },
      logger,
      time: components.time,
    })
    const agent = new Agent({
      ...components,
      clock,
      system,
      distribution: demotions.distribution(),
      node,
      logger,
    })
    const imageKeys = await imageKeysOf(options.root)
    const open = components.registry(imageKeys, ended.signal)
    const poller: ChannelPoller = channelPollerOf({ agent, glance: view, open, logger })
    if (components.installations !== undefined) void poller.run(ended.signal)
    if (isWitness) void runWitness({ distribution, view: () => node.glance(), logger }, ended.signal)
    const isEnabled = config.hasNames !== false
    void new NameController({ service: kubernetes.names, isEnabled, view, logger }).run(ended.signal)
    components.subnetwork?.watch(
      { hasPlan: () => node.generation >= 0, restart: () => restart.abort() },
      ended.signal,
    )
    const nodeController = new NodeController({
      nodes: kubernetes.nodes,
      pods: kubernetes,
      checksPods: config.k3s.checksPods !== false,
      agent,
      demotions,
      logger,
      now,
    })
    const apiAddress =
      components.apiAddress &&
      new ApiAddressController({ port: components.apiAddress, view: () => agent.view(), logger })
    const cache = join(options.root, config.stateDirectory, 'volumes.json')
    const volumes = new VolumeInventory({
      volumes: kubernetes.volumes,
      cache: new JsonCache(cache),
      view,
      now,
      logger,
    })
    void volumes.run(ended.signal)
    const observing = await createObserving({
      ...options,
      agent,
      glance: view,
      protection: encryption.protection,
      status: () => api.status(),
      components,
      config,
      keys,
      time,
      tap,
      startedAt,
      logger,
    })
    const socketPath = join(options.root, config.socket)
    components.operators.serveOperators(
      operatorGate({
        networkId: keys.networkId,
        tokenKey: token.operatorKey,
        crypto: components.crypto,
        view,
        socketPath,
      }),
    )
    const netboot = new Netboot({
      view: () => agent.view(),
      token,
      crypto: components.crypto,
      siteFile: async () => (await own.site.own())?.text,
      start: components.installations && ((job, onMachine) => startBootProcess(options.root, job, onMachine)),
      logger,
    })
    ended.signal.addEventListener('abort', () => void netboot.close('the agent has stopped'))
    const api: ApiServer = new ApiServer(
      {
        agent,
        network,
        inspectNetwork: () => components.inspectNetwork(),
        namedRelays: components.namedRelays,
        publicDht: components.publicDht,
        distribution,
        keeper: nodeController,
        pods: nodeController.podHealth,
        apiAddress,
        backups,
        site: observing.site,
        encryption,
        netboot,
        manifests,
        volumes,
        recording: observing,
        time: time.k3s,
        siteConfig: own.site,
        intake: new Intake({ prepare: (releases, work) => system.receive(releases, work) }, open),
      },
      {
        socketPath,
        token,
        imageKeys,
        namedPeers: [...config.discovery.staticPeers, ...splitRelays(token.bootstrapPeers).peers],
      },
    )
    const checkHealth = (): ConfigHealth => ({
      peers: connected(),
      k3sReady: api.status().conditions.some(({ type, status }) => type === 'K3sReady' && status === 'true'),
      conditions: api.status().conditions,
    })
    const evaluateTrial = async (until: AbortSignal): Promise<void> => {
      const trial = own.isTrial
        ? await judgeConfig({ site: own.site, checkHealth, time: components.time }, until)
        : undefined
      if (trial?.end === 'bad') restart.abort()
    }
    await serve(
      {
        agent,
        api,
        nodeController,
        apiAddress,
        backups,
        components,
        logger,
        observing,
        clock: time.clock,
        failedStarts,
        evaluateTrial,
        host,
        root: options.root,
      },
      { end: signal, restart: restart.signal },
    )
  } finally {
    ended.abort()
    // Also after a failed start: an open timer or socket would keep the process alive, and nothing would restart it.
    await components.close()
  }
}

interface Running {
  readonly host: AgentHost | undefined
  readonly agent: Agent
  readonly api: ApiServer
  readonly nodeController: NodeController
  readonly apiAddress: ApiAddressController | undefined
  readonly backups: BackupController
  readonly components: Components
  readonly logger: Logger
  readonly observing: Observing
  readonly clock: ClockController
  readonly failedStarts: FailedStarts
  readonly root: string
  /** Evaluates the configuration if it is on trial. */
  readonly evaluateTrial: (until: AbortSignal) => Promise<void>
}

/** Runs until the process must exit, or restart with a different configuration. */
async function serve(
  running: Running,
  { end, restart }: { readonly end: AbortSignal; readonly restart: AbortSignal },
): Promise<void> {
  const { agent, api, nodeController, apiAddress, components, logger, failedStarts, root } = running
  const ending = AbortSignal.any([end, restart])
  let endTrial = (): void => undefined
  let endWaitLog = (): void => undefined
  let endStatusTimer = (): void => undefined
  const { notifier } = components
  // libp2p can throw from a microtask when a stream ends at a bad moment; that is harmless. Any other error ends the
  // process, and the supervisor starts it again with the state on disk.
  const onUncaught = (error: Error): void => {
    if (isStreamFault(error)) return logger.debug({ reason: 'StreamFault' }, errorText(error))
    logger.error({ reason: 'Uncaught' }, error.stack ?? error.message)
    process.exit(1)
  }
  if (running.host === undefined)
    process.removeAllListeners('uncaughtException').on('uncaughtException', onUncaught)
  try {
    if (running.host === undefined) await api.start()
    else running.host.listen((connection) => api.accept(connection))
    await running.observing.start()
    await agent.start()
    let latest: NodeStatus | undefined
    endStatusTimer = startStatusTimer(agent, () => (latest = api.status()), running.observing)
    running.clock.start()
    nodeController.start()
    void apiAddress?.start()
    void running.backups.start()
    endTrial = watchTrial(root, components.facts, () => agent.proven())
    logger.info({ reason: 'Started' }, 'agent started')
    failedStarts.forget()
    notifier.notify({ ready: true, status: 'discovering other nodes' })
    endWaitLog = new WaitLog(logger).watch(() => latest ?? api.status())
    const watchdog = startWatchdog(agent, api, components)
    const evaluation = running.evaluateTrial(ending)
    const failure = await Promise.race([
      aborted(ending),
      agent.failure,
      evaluation.then(() => aborted(ending)),
    ])
    clearInterval(watchdog)
    if (failure !== undefined) {
      logger.error({ reason: 'Failed' }, errorText(failure))
      notifier.notify({ stopping: true })
      throw failure
    }
    if (!end.aborted)
      return logger.info({ reason: 'StartingAgain' }, 'restarting the agent with a different configuration')
    logger.info({ reason: 'Stopping' }, 'agent stopping; k3s keeps running and the overlay interface is kept')
    notifier.notify({ stopping: true })
  } finally {
    endTrial()
    endWaitLog()
    endStatusTimer()
    running.clock.stop()
    nodeController.stop()
    apiAddress?.stop()
    await running.backups.stop()
    await running.observing.stop(ending.aborted)
    await agent.stop()
    await api.stop()
  }
}

/** Reports the node's status to the supervisor and feeds its watchdog, so that a hung agent is restarted. */
function startWatchdog(agent: Agent, api: ApiServer, { notifier }: Components): NodeJS.Timeout | undefined {
  if (!notifier.isActive) return undefined
  let lastTurn = -1
  return setInterval(() => {
    const { phase, waiting } = api.status()
    const status = waiting[0] === undefined ? phase : `${phase}: ${waiting[0].message}`
    if (agent.turns !== lastTurn) notifier.notify({ watchdog: true, status })
    lastTurn = agent.turns
  }, notifier.watchdogIntervalMs ?? 10_000)
}

function aborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve()
  return new Promise((resolve) => {
    signal.addEventListener('abort', () => resolve(), { once: true })
  })
}

/** The configuration that the agent runs with. Prints its diagnostics, and throws ERR_CONFIG_INVALID. */
export function configOf(
  { sources }: Pick<OwnConfig, 'sources'>,
  { root }: Pick<AgentOptions, 'root'>,
): AgentConfig {
  const reader = isMachine(root) ? 'machine' : 'agent'
  const { config, diagnostics } = readConfig(sources, reader, [tokenFileRule(root)])
  for (const diagnostic of diagnostics)
    process.stderr.write(`${formatDiagnostic(diagnostic, { colour: false })}\n`)
  if (config === undefined) {
    const count = diagnostics.filter(({ severity }) => severity === 'error').length
    throw new MusterError('ERR_CONFIG_INVALID', { count })
  }
  // On another system, these files may be left over from an earlier k3s.
  if (reader === 'agent') return config
  return withEnvironmentFiles(config, (path) =>
    existsSync(join(root, path)) ? readFileSync(join(root, path), 'utf8') : '',
  )
}

/** The configured host name with its template filled in; undefined: the machine's own. */
function hostnameOf(config: AgentConfig, root: string): string | undefined {
  if (config.hostname === undefined) return undefined
  const textOf = (path: string): string =>
    existsSync(join(root, path)) ? readFileSync(join(root, path), 'utf8').trim() : ''
  const rendered = renderTemplate(config.hostname, {
    MachineID: textOf('/etc/machine-id'),
    UUID: textOf('/sys/class/dmi/id/product_uuid').toLowerCase(),
  })
  if (rendered.kind === 'error')
    throw new MusterError('ERR_USAGE', { detail: `hostname: ${rendered.message}` })
  return rendered.text
}
