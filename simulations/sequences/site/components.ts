import { randomBytes } from 'node:crypto'
import { createCrypto } from '../../../src/adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../../../src/adapters/crypto/identity.ts'
import { VolumeObjects } from '../../../src/adapters/k3s/volume-objects.ts'
import { ConnectionGater } from '../../../src/adapters/libp2p/connection-gater.ts'
import { nodeFileSystem } from '../../../src/adapters/store/file-system.ts'
import { openState } from '../../../src/adapters/store/open-state.ts'
import { appPaths } from '../../../src/apps/places.ts'
import { createAppPorts } from '../../../src/components/apps.ts'
import { createBackupFiles } from '../../../src/components/backups.ts'
import { cancelLeave } from '../../../src/components/cancel-leave.ts'
import type { Components, ComponentsInit } from '../../../src/components/index.ts'
import { linkKeys } from '../../../src/components/link-keys.ts'
import { createVolumePorts } from '../../../src/components/volumes.ts'
import { birthDigest } from '../../../src/core/identity/birth.ts'
import { bootCodec, nextBoot } from '../../../src/core/identity/boot.ts'
import { fromHex, hex } from '../../../src/core/model/bytes.ts'
import { decodeTree } from '../../../src/core/model/codec.ts'
import { announce, levelMax } from '../../../src/core/model/level.ts'
import type { SiteExchange } from '../../../src/core/model/site-ports.ts'
import { secretsAtStart } from '../../../src/core/token/secrets.ts'
import type { BootProcess } from '../../../src/os/netboot/server-process.ts'
import { realTime } from '../../../src/system/time.ts'
import { FakeOverlayDevice } from '../../../test/support/ports/overlay-fake.ts'
import { version } from '../../../src/version.ts'
import { firstDateMs } from '../sandbox/time.ts'
import { appPortsOf } from './apps.ts'
import { installationsOf } from './installations.ts'
import { distributionOf, kubernetesOf } from './k3s.ts'
import type { Machine } from './machine.ts'
import { Host } from './network.ts'
import { archives, toolsOf } from './restic.ts'

const unsupported: SiteExchange = { serve: () => undefined, request: async () => 'unsupported' }
const absent = (): Promise<never> => Promise.reject(new Error('a simulated machine cannot do that'))

/** The ports on which no belief depends. */
const idle = {
  wallClock: {
    builtAtMs: firstDateMs,
    nowMs: () => Date.now(),
    isSynchronised: () => true,
    isBatteryBacked: () => true,
    set: absent,
  },
  clocks: { serve: () => undefined, read: async () => 'unsupported' as const },
  dateRepair: {
    inspect: async () => ({ certificates: [], hasJumped: false }),
    renewServingSecret: async () => false,
  },
  site: unsupported,
  recoveryKeys: unsupported,
  inspectNetwork: absent,
  namedRelays: () => [],
  publicDht: () => undefined,
  run: absent,
  apiAddress: undefined,
  notifier: { isActive: false, watchdogIntervalMs: undefined, notify: () => undefined },
  privateKeys: {},
} satisfies Partial<Components>

function bootServerOf(machine: Machine, file: string): BootProcess {
  const { promise: ended, resolve } = Promise.withResolvers<string>()
  machine.netbootFile = file
  const stop = (reason: string): void => {
    if (machine.netbootFile === file) machine.netbootFile = undefined
    resolve(reason)
  }
  return { ended, stop, serving: { interface: 'eth0', address: '', version: '', architecture: 'x86_64' } }
}

/** As `createComponents`: with the production state store, keys, gater and backup files, and models of the rest. */
export async function componentsOf(
  machine: Machine,
  init: ComponentsInit,
): Promise<Components & { network: Host }> {
  const { config, root, logger } = init
  const { birth, site } = machine
  const { shop } = site
  const directory = machine.path(config.stateDirectory)
  const fileSystem = { ...nodeFileSystem, lock: async () => ({ release: async () => undefined }) }
  const { store, seed, decision } = await openState({
    directory,
    birth,
    createSeed: generateSeed,
    fileSystem,
  })
  await cancelLeave(store, directory)
  const stored = await store.load()
  const identity = identityFromSeed(seed)
  const crypto = createCrypto({ identity })
  const secrets = secretsAtStart(
    stored.values.secrets,
    hex(init.secret),
    hex(init.previousSecret ?? init.secret),
    init.rolledOutSecret !== undefined && hex(init.rolledOutSecret) === hex(init.secret),
  )
  const gater = new ConnectionGater({
    secrets: secrets.map(fromHex),
    keysOf: (secret) => linkKeys(secret, init.keys.networkId),
  })
  const network = new Host(site.lan, machine.index, identity.nodeId, gater)
  const overlay = new FakeOverlayDevice()
  const { port: overlayPort, publicKey: overlayKey } = await overlay.start()
  const lastBoot = stored.values.boot === undefined ? undefined : decodeTree(bootCodec, stored.values.boot)
  return {
    ...idle,
    time: { ...realTime, wallMs: () => realTime.wallMs() + machine.clockErrorMs },
    crypto,
    store,
    stored,
    secrets,
    identity: { keep: () => store.adoptBirth(birth), abandon: () => store.abandon() },
    network,
    chunks: network,
    proxyEnvironment: {},
    appExchange: network.apps,
    async appPorts() {
      const ports = appPortsOf(() => machine.appCluster, machine.pinnedImages, machine.path(appPaths.stick))
      const write: typeof ports.ledger.write = async (record, ...rest) => {
        const written = await ports.ledger.write(record, ...rest)
        await shop?.during?.(record.step)
        return written
      }
      return {
        ...createAppPorts({ root, k3sPath: '', config }, {}),
        ...ports,
        ledger: { ...ports.ledger, write },
      }
    },
    volumeExchange: {
      serve: (respond) => network.volumes.serve(respond),
      async request(to, bytes, signal) {
        if (shop?.during && Buffer.from(bytes).includes('"kind":"offer"')) await shop.during('copying')
        return network.volumes.request(to, bytes, signal)
      },
    },
    openVolumes:
      shop &&
      (async () => ({
        ...createVolumePorts({ root, backup: config.backup, seed, hasSystemd: false }),
        archives,
        tools: toolsOf(machine, shop),
        objects: new VolumeObjects({ ask: (_, request) => shop.ask(request, machine), askAsNode: absent }),
      })),
    operators: { serveOperators: (gate) => void (machine.operatorGate = gate) },
    overlay,
    overlayPort,
    overlayKey,
    distribution: distributionOf(machine, init.backups),
    kubernetes: kubernetesOf(machine),
    installations: installationsOf(machine),
    startBootServer: async ({ config: file }) => bootServerOf(machine, file),
    registry: () => site.registry.open,
    backupFiles: createBackupFiles({ root, config: config.backup, crypto, seed, logger }),
    self: identity.nodeId,
    facts: {
      hostname: machine.name,
      machineId: birth.machineId,
      arch: 'x64',
      cpus: 4,
      memoryMiB: 8_192,
      zone: '',
      roles: config.roles,
      durable: true,
      version: announce(version, levelMax),
      k3sVersion: 'v1',
      localNetworks: [],
    },
    birth: birthDigest(birth, crypto),
    boot: nextBoot(lastBoot, hex(randomBytes(16))),
    entropy: randomBytes(32),
    quarantine: decision.kind === 'quarantine' ? decision.reason : undefined,
    close: () => store.close(),
  }
}
