import { StagedChange } from '../os/boot/staged-change.ts'
import { join } from 'node:path'
import type { Release, ShownSystem } from '../core/model/rollout.ts'
import type { Installations, PrepareWork } from '../core/ports.ts'
import { MusterError } from '../errors/index.ts'
import { healthBaseline } from '../os/boot/health.ts'
import { configPartOfMachine } from '../os/install/config-part.ts'
import { imagePartOfMachine } from '../os/install/image-part.ts'
import { entriesOf, inspectMachine } from '../os/install/inspect.ts'
import { architectureOfMachine, openInstalled, readRelease } from '../os/install/machine-facts.ts'
import { MachineReboot } from '../os/install/machine-reboot.ts'
import { ChunkSource } from '../os/install/chunk-source.ts'
import { releasesOfMachine } from '../os/install/release-parts.ts'
import { isOnTrial } from '../os/install/running.ts'
import { writeInChild } from '../os/install/writer-process.ts'
import type { HealthBaseline } from '../os/model/records.ts'
import { thisProgram } from '../system/this-program.ts'
import type { InstallerComponents } from '../os/ports.ts'
import { createInstaller } from '../os/wiring/installer.ts'
import { digestOf, siteConfigOfMachine } from '../os/site-config/site-config.ts'
import { requireMounted } from '../os/install/mounted.ts'
import { configPaths, persistentNames, systemPaths } from '../os/model/layout.ts'
import { ImageSetStore } from '../os/releases/image-set-store.ts'
import { closing } from '../system/disposable.ts'

/** What `createInstallations` needs. */
export interface InstallationsInit {
  /** Prefix of all paths; empty on a machine. */
  readonly root: string
  /** Path of the agent's API. */
  readonly socketPath: string
  readonly say: (line: string) => void
}

/** What a node on the muster image can store for nodes of another architecture. */
export interface HoldsImageSets {
  readonly imageSets?: Pick<ImageSetStore, 'seed' | 'keep'>
}

/** `nice` counts only within a cgroup. In the agent's, whose weight is high, the image writer would starve k3s. */
const ownScope = [
  'systemd-run',
  '--scope',
  '--quiet',
  '--collect',
  '--description=muster: image writer',
  '--property=CPUWeight=50',
  '--',
]

/** What a node on the muster image can boot: the images in its slots, and its configuration. */
export async function createInstallations({
  root,
  socketPath,
  say,
}: InstallationsInit): Promise<Installations & HoldsImageSets> {
  const installer = createInstaller()
  const command = [...thisProgram(), 'machine', 'write-release']
  const writer = root ? [...command, '--root', root] : [...ownScope, ...command]
  const directory = join(root, systemPaths.persistent, persistentNames.imageSet)
  const imageSets = new ImageSetStore({
    directory,
    architecture: architectureOfMachine(),
    requireDisk: () => requireMounted(root, systemPaths.persistent),
    sync: () => installer.run(['sync', '--file-system', directory], { timeoutMs: syncMsMax }),
  })
  const write = async (release: Release, work: PrepareWork): Promise<void> =>
    writeInChild(writer, await imageSets.resolve(release, work), work)
  const look = (): Promise<HealthBaseline> => healthBefore(root, socketPath)
  const config = configPartOfMachine(root, look, installer)
  const chunkSource = new ChunkSource(installer, root)
  const restart = new MachineReboot(installer.run, root)
  const reload = new StagedChange(root, installer.run, look)
  // The previous agent process may have exited in the middle of a reboot.
  if (await restart.isUnderWay()) void restart.perform()
  else await reload.resume().catch(() => undefined)
  return {
    ...releasesOfMachine({
      image: imagePartOfMachine(root, { write, look, say }, installer),
      config,
      isOnTrial: () => isOnTrial(root, installer),
      restart,
      reload,
      restarted: installer.openText(join(root, systemPaths.config, configPaths.restarted)),
      say,
    }),
    readChunk: async (chunk) =>
      (await chunkSource.read(chunk).catch(() => undefined)) ??
      (await config.readChunk(chunk)) ??
      imageSets.read(chunk),
    imageSets,
    running: () => runningOn(root, installer),
  }
}

/** A slow memory card needs minutes for an image. */
const syncMsMax = 600_000

/** How often the agent is queried for its health. On a slow machine, a query can time out. */
const attemptsMax = 5

/** Health is compared with the previous boot, so an unhealthy baseline would let any image pass: retry, then give up. */
async function healthBefore(root: string, socketPath: string): Promise<HealthBaseline> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const baseline = await healthBaseline(root, socketPath)
    if (baseline['agent'] === true) return baseline
  }
  throw new MusterError('ERR_RELEASE_NOT_READY', { detail: 'its health could not be determined' })
}

async function runningOn(root: string, installer: InstallerComponents): Promise<ShownSystem> {
  await using machine = closing(await openInstalled(installer, root, 'read'))
  const { places, state } = await inspectMachine(machine, machine.running.boot)
  // An owner may have given a base another version than its root has.
  const [entry] = entriesOf(state.entries, machine.running.boot.imageId)
  const site = siteConfigOfMachine(root)
  const [tried, own, { present }] = [await site.tried(), await site.own(), await site.records()]
  return {
    version: entry?.uki?.version ?? (await readRelease(root)).version,
    imageId: machine.running.boot.imageId,
    configId: tried?.id ?? (present || (own === undefined ? '' : digestOf(own.text))),
    roomBytes: Math.min(places.a.bytes, places.b.bytes),
  }
}
