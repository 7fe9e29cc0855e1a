import { createMachinePorts, type MachinePorts } from './machine.ts'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createCrypto, tokenPrimitives } from '../adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../adapters/crypto/identity.ts'
import { runProgram } from '../adapters/exec.ts'
import { readFacts } from '../adapters/facts.ts'
import { K3sDateRepair } from '../adapters/k3s/date-repair.ts'
import { createK3s } from '../adapters/k3s/k3s.ts'
import { nodePasswordOf } from '../adapters/k3s/node-password.ts'
import type { NetworkInit } from '../adapters/libp2p/index.ts'
import type { NetworkHooks } from '../adapters/libp2p/network.ts'
import { createLinks } from '../adapters/netlink/links.ts'
import { enableMtuProbing } from '../adapters/netlink/mtu-probing.ts'
import { mtuOverLinks } from '../adapters/netlink/underlay.ts'
import { processServices } from '../adapters/service/processes.ts'
import { systemdServices } from '../adapters/service/systemd.ts'
import { openState } from '../adapters/store/open-state.ts'
import { createServiceNotifier } from '../adapters/systemd/notify.ts'
import type { ServiceNotifier } from '../adapters/systemd/notify.ts'
import { TunOverlay } from '../adapters/tun/overlay-device.ts'
import { createWallClock } from '../adapters/wall-clock.ts'
import type { Logger } from '../adapters/log.ts'
import type { AppPorts } from '../apps/ports.ts'
import type { BackupFiles } from './backups.ts'
import { createBackupFiles } from './backups.ts'
import { cancelLeave } from './cancel-leave.ts'
import type { StartBootServer } from './netboot.ts'
import { createOutreach, type Outreach } from './outreach.ts'
import { rebuildPodNetwork } from './pod-network.ts'
import type { Subnetwork } from './subnetwork.ts'
import { openSubnetwork } from './subnetwork.ts'
import { k3sWhereAllowed } from './without-k3s.ts'
import { judgeK3sFiles } from '../config/foreign-k3s.ts'
import type { AgentConfig } from '../config/index.ts'
import { virtualIpsOf } from '../config/site-address.ts'
import { birthDigest } from '../core/identity/birth.ts'
import { bootCodec, nextBoot } from '../core/identity/boot.ts'
import type { BootRecord } from '../core/identity/boot.ts'
import { isExecutable } from '../system/files.ts'
import { machineMarks } from '../system/machine-marks.ts'
import type { Environment } from '../system/proxy.ts'
import { realTime, type Time } from '../system/time.ts'
import { overlayDeviceName } from '../core/k3s/files.ts'
import { hex } from '../core/model/bytes.ts'
import type { Crypto } from '../core/model/crypto.ts'
import { decodeTree, list, struct, text } from '../core/model/codec.ts'
import type { Hash, NodeId } from '../core/model/ids.ts'
import { shortId } from '../core/model/ids.ts'
import type { NodeFacts } from '../core/model/member.ts'
import { announce, levelOf } from '../core/model/level.ts'
import type { OverlayState } from '../core/overlay/intent.ts'
import type { PlanHeader } from '../core/model/plan.ts'
import { type RelayAddress, relayName, splitRelays } from '../core/model/relay.ts'
import type { ServicePorts } from '../core/model/service-ports.ts'
import type { SiteExchange } from '../core/model/site-ports.ts'
import type { ClockExchange, DateRepair, WallClock } from '../core/model/time-ports.ts'
import { certifiedHeaderCodec, certifiedPlanCodec } from '../core/model/wire.ts'
import type {
  ApiAddress,
  Backups,
  ChunkExchange,
  Distribution,
  Installations,
  Network,
  OverlayDevice,
  PeerAddress,
  Reach,
  RelayStatus,
  RunProgram,
  Store,
  StoredState,
} from '../core/ports.ts'
import type { NetworkKeys } from '../core/token/key-schedule.ts'
import { relayKeyOf } from '../core/token/relay-key.ts'
import { secretsAtStart } from '../core/token/secrets.ts'
import { MusterError } from '../errors/index.ts'
import { protocolVersion, version } from '../version.ts'
import { createDataPlane, type ForwarderInit } from './data-plane.ts'
import { createKubernetes, type Kubernetes, readNodeFlags } from './kubernetes.ts'
import { type OpenPublished, publishedImages } from './registry.ts'
import { isInstalled, refuseTrialBelowLevel, safeLevel } from './safe-level.ts'
import { createServicePorts } from './services.ts'
import type { VolumePorts } from './volumes.ts'

/** What `createComponents` needs. */
export interface ComponentsInit {
  readonly config: AgentConfig
  /** What the network derives from its token. */
  readonly keys: NetworkKeys
  /** Of the token. The state may have newer ones. */
  readonly secret: Uint8Array
  /** Of the token in the file that a rollout has replaced, if there is one. */
  readonly previousSecret?: Uint8Array | undefined
  /** The secret in the site's file, if a rollout brought that file. */
  readonly rolledOutSecret?: Uint8Array | undefined
  /** Called only once the agent runs. */
  readonly backups: () => Backups
  /** Prefix of all paths; empty on a machine, a directory for a host of the lab. */
  readonly root: string
  /** What runs k3s: systemd, or the agent itself with plain processes. */
  readonly services: 'systemd' | 'process'
  /** Path of the k3s binary. */
  readonly k3sPath: string
  readonly hostname: string | undefined
  /** Peers and relays that the token names, in addition to those of the configuration. */
  readonly tokenPeers: readonly string[]
  readonly forwarder?: ForwarderInit | undefined
  readonly logger: Logger
}

export interface NetworkInspection {
  readonly links: Reach
  readonly overlay: Pick<OverlayState, 'peers' | 'reach'>
  readonly portMapping: { readonly protocols: readonly string[]; readonly isBehindNat: boolean }
}

/** The ports that the agent runs with, and what was read at its start. */
export interface Components {
  readonly time: Time
  readonly wallClock: WallClock
  readonly clocks: ClockExchange
  readonly appExchange: SiteExchange
  readonly appPorts: () => Promise<AppPorts>
  readonly site: SiteExchange
  /** The machine's proxy variables. */
  readonly proxyEnvironment: Environment
  readonly recoveryKeys: SiteExchange
  readonly volumeExchange: SiteExchange
  /** Undefined: restic is not installed. */
  readonly openVolumes: (() => Promise<VolumePorts>) | undefined
  /** On muster's OS: notes where pods keep data. If that outdates a pending reset, it cancels it, and returns why. */
  readonly guardReset?: ((mounted: readonly string[]) => Promise<string | undefined>) | undefined
  readonly dateRepair: DateRepair
  readonly crypto: Crypto
  readonly store: Store
  /** The two ways out of quarantine: keep the identity, or move it aside. */
  readonly identity: { keep(): Promise<void>; abandon(): Promise<void> }
  readonly network: Network
  readonly subnetwork?: Subnetwork
  /** What is known of this machine's network. It asks the router, which takes a few seconds. */
  inspectNetwork(): Promise<NetworkInspection>
  /** Those of the token and the configuration. A relay from the public DHT may be permanently gone. */
  readonly namedRelays: () => readonly (RelayStatus & { readonly address: RelayAddress })[]
  readonly publicDht: Outreach['publicDht']
  readonly operators: Pick<NetworkHooks, 'serveOperators'>
  readonly overlay: OverlayDevice
  readonly distribution: Distribution
  readonly kubernetes: Kubernetes
  /** Undefined: no muster image runs here. */
  readonly installations: Installations | undefined
  readonly chunks: ChunkExchange
  readonly registry: (keys: readonly string[], signal: AbortSignal) => OpenPublished
  readonly startBootServer: StartBootServer
  readonly backupFiles: BackupFiles
  readonly run: RunProgram
  /** Undefined if none is configured. */
  readonly apiAddress: ApiAddress | undefined
  /** Left out: this machine has no LAN to offer Services to. */
  readonly servicePorts?: ServicePorts
  /** Left out: there is no hardware. */
  readonly machine?: MachinePorts
  readonly notifier: ServiceNotifier
  readonly self: NodeId
  readonly facts: NodeFacts
  readonly birth: Hash
  readonly boot: BootRecord
  readonly stored: StoredState
  /** The secrets of the network in hex, the current one first. */
  readonly secrets: readonly string[]
  /** Only so that they can be taken out of logs. */
  readonly privateKeys: Readonly<Record<string, Uint8Array>>
  readonly entropy: Uint8Array
  readonly overlayPort: number
  readonly overlayKey: string
  /** Why the identity is in doubt; undefined when it is not. */
  readonly quarantine: string | undefined
  /** Releases the state directory and the forwarder, and stops watching processes. */
  close(): Promise<void>
}

export { tokenPrimitives } from '../adapters/crypto.ts'
export type { OperatorGate } from '../adapters/libp2p/operator-sessions.ts'
export { createLogger } from '../adapters/log.ts'
export type { LogFormat, Logger } from '../adapters/log.ts'

const portMappingProbeMs = 4_000

const rememberedCodec = struct({
  peers: list(struct({ id: text(64), endpoints: list(text(256), 16) }), 64),
})

/** The composition root of the agent: the only place that knows all of its adapters. */
export async function createComponents(init: ComponentsInit): Promise<Components> {
  const { config, keys, root, logger } = init
  const stateDirectory = join(root, config.stateDirectory)
  const machine = readFacts({
    ...(root === '' ? {} : { root }),
    ...(init.hostname === undefined ? {} : { hostname: init.hostname }),
    excludedLinks: [overlayDeviceName],
    statePath: root === '' ? '/var' : root,
  })
  const opened = await openState({
    directory: stateDirectory,
    birth: machine.birth,
    createSeed: generateSeed,
  })
  if (opened.loss !== undefined) logger.error({ reason: 'IdentityLost' }, opened.loss.reason)
  for (const repair of opened.repairs) logger.warn({ reason: 'StateRepaired' }, repair)
  /** Called in reverse order. A socket or timer that stays open would keep a failed process alive. */
  const closers = [(): Promise<void> => opened.store.close()]
  const close = async (): Promise<void> => {
    for (const each of closers.toReversed()) await each()
  }
  try {
    return await compose()
  } catch (error) {
    await close()
    throw error
  }

  async function compose(): Promise<Components> {
    await refuseTrialBelowLevel(root, headerOf(await opened.store.load()))
    await cancelLeave(opened.store, stateDirectory)
    const stored = await opened.store.load()
    requireSameNetwork(stored, keys.networkId, stateDirectory)
    const identity = identityFromSeed(opened.seed)
    const self = identity.nodeId
    const crypto = createCrypto({ identity })
    const previous = stored.values.boot === undefined ? undefined : decodeTree(bootCodec, stored.values.boot)
    const boot = nextBoot(previous, randomBytes(16).toString('hex'))
    const remembered: readonly PeerAddress[] =
      stored.values.peers === undefined ? [] : decodeTree(rememberedCodec, stored.values.peers).peers
    logger.info(
      { reason: 'Identity', nodeId: self, boot: boot.counter },
      `${opened.created ? 'created a new identity' : 'loaded identity'}: ${shortId(self)}`,
    )
    const secrets = secretsAtStart(
      stored.values.secrets,
      hex(init.secret),
      hex(init.previousSecret ?? init.secret),
      init.rolledOutSecret !== undefined && hex(init.rolledOutSecret) === hex(init.secret),
    )
    const host = machine.facts.hostname
    const services =
      init.services === 'process'
        ? processServices({ directory: join(root, 'var/lib/muster-services'), host })
        : { ...systemdServices({ exec: runProgram }), close: () => undefined }
    closers.push(async () => services.close())
    const relayKey = relayKeyOf(keys, tokenPrimitives)
    // In quarantine, another machine may have the same identity and address: its peers must hear of this one first.
    const plane = await createDataPlane(root, init.forwarder, opened.decision.kind === 'quarantine')
    const overlay = new TunOverlay(
      { links: createLinks({ run: runProgram }), clock: realTime, plane },
      {
        settings: {
          psk: hex(keys.overlayKey),
          relayKey: hex(relayKey),
          relayBytesPerSecond: config.relay.enabled ? config.relay.bytesPerSecond : undefined,
          self,
          port: config.listen.overlayPort,
          environment: Object.fromEntries(
            Object.entries(proxyEnvironment(config)).filter(([name]) => /_proxy$|^SSL_CERT_/i.test(name)),
          ),
        },
        mtu: async (hosts) => config.overlay.mtu ?? mtuOverLinks(runProgram, overlayDeviceName, hosts),
        onEvent: ({ level, reason, message }) => logger[level]({ reason }, message),
        onDeviceMade: () => void rebuildPodNetwork(services, logger),
      },
    )
    closers.push(() => overlay.stop())
    // The forwarder starts while libp2p loads. Loading blocks this thread, so the launch gets its turn first.
    const [{ port: overlayPort, publicKey: overlayKey }, [{ createNetwork }, { linkKeys }]] =
      await Promise.all([
        overlay.start(),
        realTime
          .sleep(0)
          .then(() => Promise.all([import('../adapters/libp2p/index.ts'), import('./link-keys.ts')])),
      ])
    const probingWarning = enableMtuProbing()
    if (probingWarning !== undefined) logger.warn({ reason: 'NoMtuProbing' }, probingWarning)
    const networkInit: NetworkInit = {
      identitySeed: opened.seed,
      secrets: secrets.map((secret) => Buffer.from(secret, 'hex')),
      keysOf: (secret) => linkKeys(secret, keys.networkId),
      listenPort: config.listen.port,
      staticPeers: [...config.discovery.staticPeers, ...splitRelays(init.tokenPeers).peers],
      remembered,
      discovery: config.discovery,
      protocolVersion,
      excludeDevices: [overlayDeviceName],
      sharedAddresses: virtualIpsOf(config),
    }
    const subnetwork = await openSubnetwork({
      configured: config.subnetwork,
      networkId: keys.networkId,
      stateDirectory,
      hasPlan: stored.values.plan !== undefined,
      createScout: (identitySeed) =>
        createNetwork({ logger }, { ...networkInit, identitySeed, listenPort: 0, remembered: [] }),
      logger,
    })
    const relays = [...config.discovery.relays, ...splitRelays(init.tokenPeers).relays]
    const network = await createNetwork(
      { logger },
      {
        ...networkInit,
        keysOf: (secret) => networkInit.keysOf(subnetwork.linkSecret(secret)),
        announce: config.listen.announce,
        transferBytesPerSecond: config.transferBytesPerSecond,
        relaying: {
          relayKey,
          relays,
          environment: proxyEnvironment(config),
          bytesPerSecond: config.relay.enabled ? config.relay.bytesPerSecond : 0,
        },
      },
    )
    network.watchRelays((relays) => overlay.setRelays(relays))
    const outreach = await createOutreach({
      root,
      config,
      network,
      overlay,
      overlayPort,
      relayKey,
      identitySeed: opened.seed,
      self,
      logger,
    })
    closers.push(() => outreach.stop())
    const dateRepair = new K3sDateRepair(root, () => Date.now())
    const beforeStart = (): Promise<void> => dateRepair.beforeStart()
    const k3s = createK3s(
      {
        services,
        exec: runProgram,
        wallClock: () => new Date(),
        judgeFiles: judgeK3sFiles,
        nodeFlags: (role) => readNodeFlags(root, config, role),
        beforeStart,
        backups: init.backups,
      },
      {
        binary: config.k3s.enabled ? init.k3sPath : '',
        root,
        nodePassword: nodePasswordOf(opened.seed),
        environment: { MUSTER_HOST: host },
        apiFrom: config.k3s.apiFrom,
        routedFrom: config.k3s.routedFrom,
        serverEnvironment: config.k3s.serverEnvironment,
        agentEnvironment: config.k3s.agentEnvironment,
        delaysShutdown: init.services === 'systemd',
      },
    )
    const distribution = k3sWhereAllowed(k3s, { enabled: config.k3s.enabled, root })
    const facts: NodeFacts = {
      ...machine.facts,
      zone: config.zone,
      // A server without k3s would prevent others from leaving the cluster.
      roles: config.k3s.enabled ? config.roles : ['worker'],
      durable: !existsSync(join(root, machineMarks.live)),
      version: announce(version, Math.max(levelOf(headerOf(stored)), await safeLevel(root))),
      k3sVersion: (await distribution.version()) ?? '',
    }
    return {
      time: realTime,
      wallClock: createWallClock({ root, services: init.services, exec: runProgram }),
      clocks: network.clocks,
      appExchange: network.apps,
      appPorts: async () => (await import('./apps.ts')).createAppPorts(init, proxyEnvironment(config)),
      site: network.site,
      proxyEnvironment: proxyEnvironment(config),
      recoveryKeys: network.recoveryKeys,
      volumeExchange: network.volumes,
      guardReset: existsSync(join(root, machineMarks.boot))
        ? async (mounted) => (await import('../os/install/reset.ts')).guardReset(root, mounted)
        : undefined,
      openVolumes: process.env['PATH']
        ?.split(':')
        .some((directory) => isExecutable(join(directory, 'restic')))
        ? async () =>
            (await import('./volumes.ts')).createVolumePorts({
              root,
              backup: config.backup,
              environment: proxyEnvironment(config),
              seed: opened.seed,
              hasSystemd: init.services === 'systemd',
            })
        : undefined,
      dateRepair,
      crypto,
      store: opened.store,
      identity: {
        keep: () => opened.store.adoptBirth(machine.birth),
        abandon: () => opened.store.abandon(),
      },
      network,
      subnetwork,
      inspectNetwork: async () => {
        const { probePortMapping } = await import('../adapters/port-mapping/index.ts')
        const { protocols, isBehindNat } = await probePortMapping(AbortSignal.timeout(portMappingProbeMs))
        return { links: network.reach(), overlay: overlay.state(), portMapping: { protocols, isBehindNat } }
      },
      operators: network,
      overlay,
      distribution,
      namedRelays: () =>
        network.reach().relays.flatMap((status) => {
          const address = relays.find((relay) => relayName(relay) === status.name)
          return address === undefined ? [] : [{ ...status, address }]
        }),
      publicDht: outreach.publicDht,
      kubernetes: createKubernetes(root, config),
      installations: await installationsOf(init),
      chunks: network.chunks,
      registry: (imageKeys, signal) => publishedImages(root, imageKeys, signal),
      startBootServer: async (job, onMachine) =>
        (await import('./netboot.ts')).startBootProcess(root, job, onMachine),
      backupFiles: createBackupFiles({
        root,
        config: config.backup,
        environment: proxyEnvironment(config),
        crypto,
        seed: opened.seed,
        logger,
      }),
      run: runProgram,
      apiAddress:
        config.k3s.apiAddress &&
        (await import('./api-address.ts')).sharedApiAddress(
          { services, exec: runProgram },
          config.k3s.apiAddress,
          root,
        ),
      servicePorts: await createServicePorts(
        { services, exec: runProgram },
        { config, root, networkId: keys.networkId, self },
      ),
      machine: createMachinePorts(root, config),
      notifier: createServiceNotifier(),
      self,
      facts,
      birth: birthDigest(machine.birth, crypto),
      boot,
      stored,
      secrets,
      privateKeys: { seed: opened.seed, relayKey },
      entropy: randomBytes(32),
      overlayPort,
      overlayKey,
      quarantine: opened.decision.kind === 'quarantine' ? opened.decision.reason : undefined,
      close,
    }
  }
}

/** The proxy variables for relays and S3: the agent's own, or else those that the configuration gives to k3s. */
function proxyEnvironment({ k3s }: AgentConfig): Environment {
  return { ...k3s.agentEnvironment, ...k3s.serverEnvironment, ...process.env }
}

/** The images and configurations of this node; undefined unless it runs an installed muster image. */
async function installationsOf({ root, config, logger }: ComponentsInit): Promise<Installations | undefined> {
  if (!isInstalled(root)) return undefined
  const { createInstallations } = await import('./installations.ts')
  const say = (line: string): void => logger.info({ reason: 'Installations' }, line)
  return createInstallations({ root, socketPath: join(root, config.socket), say })
}

/** The header of the newest plan on the disk. */
function headerOf({ values }: StoredState): PlanHeader | undefined {
  return values.plan === undefined ? undefined : decodeTree(certifiedPlanCodec, values.plan).plan.header
}

/** Throws ERR_STATE_FOREIGN if the stored state belongs to a cluster with another token. */
function requireSameNetwork({ chain }: StoredState, networkId: Hash, path: string): void {
  const [first] = chain
  if (first === undefined || decodeTree(certifiedHeaderCodec, first).header.networkId === networkId) return
  throw new MusterError('ERR_STATE_FOREIGN', { path })
}
