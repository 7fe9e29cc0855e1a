import { isWitness } from '../core/model/member.ts'
import type { Backups, MachineSystem } from '../core/ports.ts'
import type { Handlers } from './api/server.ts'
import { bootstrapFeature } from './bootstrap-right.ts'
import { alertsFeature } from './features/alerts/index.ts'
import { appsFeature } from './features/apps/index.ts'
import { backupsFeature } from './features/backups/index.ts'
import { clockFeature } from './features/clock/index.ts'
import { clusterFeature } from './features/cluster/index.ts'
import { encryptionFeature } from './features/encryption/index.ts'
import { eventsFeature } from './features/events/index.ts'
import { machinesFeature } from './features/machines/index.ts'
import { namesFeature } from './features/names/index.ts'
import { netbootFeature } from './features/netboot/index.ts'
import { nodeStatusFeature } from './features/node-status/index.ts'
import { nodesFeature } from './features/nodes/index.ts'
import { podsFeature } from './features/pods/index.ts'
import { preloadFeature } from './features/preload/index.ts'
import { rolloutsFeature } from './features/rollouts/index.ts'
import { rolloutObjectFeature } from './features/rollout-object/index.ts'
import { RolloutWatch } from './features/rollout-object/watch.ts'
import { servicesFeature } from './features/services/index.ts'
import { siteFeature } from './features/site/index.ts'
import { statusFeature } from './features/status/index.ts'
import { tokenFeature } from './features/token/index.ts'
import { type VolumesFeature, volumesFeature } from './features/volumes/index.ts'
import { auditIn } from './operations/audit.ts'
import { OperationBoard } from './operations/board.ts'
import { rebootsOf } from './operations/reboots.ts'
import { isMachine } from './own-config.ts'
import { assemble, chunkReaderOf, type Context, type Feature } from './runtime/feature.ts'

export interface Features {
  readonly all: readonly Feature[]
  /** A route without a handler does not compile. */
  readonly routes: Handlers
  /** The two ports that features provide. */
  readonly backups: Backups
  readonly system: MachineSystem
}

/**
 * Everything that the agent does besides running its core. Features start and show their conditions in the order of the
 * list, and stop in reverse. An earlier one is closer to k3s. What a node does not use is not loaded.
 */
export async function createFeatures(context: Context): Promise<Features> {
  const { config, root, apiAddress: port } = context
  // A full server stays one, although it is configured as a witness.
  const hasNoApi = isWitness(context.view().own)
  const hasManifests = config.k3s.enabled && isMachine(root)
  // Those on which others depend.
  const clock = await clockFeature(context)
  const apiAddress =
    port && (await import('./features/api-address/index.ts')).apiAddressFeature(context, port)
  const encryption = await encryptionFeature(context)
  const token = tokenFeature(context)
  const backups = backupsFeature(context, encryption, token, () => volumes.recordWriters())
  const events = await eventsFeature(context)
  const [board, audit] = [new OperationBoard(), auditIn(events)]
  const machines = machinesFeature(context, () => site.observer)
  const volumes: VolumesFeature = volumesFeature(context, { board, audit, diskAlarm: machines.diskAlarm })
  const nodes = nodesFeature(context, volumes, board)
  const pods = podsFeature(context, nodes)
  const holds = await RolloutWatch.open(context)
  const rollouts = await rolloutsFeature(context, {
    holds,
    backups: backups.service,
    node: nodes.own,
    pods: pods.health,
    board,
  })
  const isServing = (): boolean => nodes.reconciler.isServing
  const apps = appsFeature(context, {
    isServing,
    intake: rollouts.intake,
    stageImage: (image, work) => rollouts.system.receive(image, work),
    backUpEtcd: (signal) => backups.service.take(() => undefined, signal),
    backUpVolumes: volumes.backUpNamespace,
    board,
    audit,
  })
  board.report('reboot', () => rebootsOf(context.glance()))
  board.report('leave', () => nodes.own.operations)
  board.report('app', apps.operations)
  board.report('volume', volumes.operations)
  const site: ReturnType<typeof siteFeature> = siteFeature(
    context,
    events,
    encryption,
    apps.items,
    machines.describe,
  )
  const services =
    config.k3s.enabled && context.servicePorts
      ? await servicesFeature(context, context.servicePorts, site.observer)
      : undefined
  const { writeStatus } = context.backupFiles
  const features = assemble([
    clock,
    preloadFeature(context),
    apiAddress,
    backups,
    encryption,
    volumes,
    hasManifests && (await import('./features/manifests/index.ts')).manifestsFeature(context),
    nodes,
    pods,
    services,
    rollouts,
    apps,
    config.k3s.enabled &&
      config.isWitness === true &&
      (await import('./features/witness/index.ts')).witnessFeature(context),
    token,
    bootstrapFeature(context),
    namesFeature(context),
    machines,
    netbootFeature(context),
    events,
    { routes: { 'GET /v1/operations': () => board.list() } },
    nodeStatusFeature(context, events, isServing),
    config.k3s.enabled &&
      rolloutObjectFeature(context, { watch: holds, events, isServing, system: rollouts.system }),
    site,
    await alertsFeature(context, site.observer),
    // A witness has no Kubernetes API at which to check the applications.
    writeStatus &&
      !hasNoApi &&
      (await (
        await import('./features/fleet/index.ts')
      ).fleetFeature(context, {
        writeStatus,
        observer: site.observer,
        checkApps: apps.health,
        scrub: events.scrub,
      })),
    clusterFeature(context, events),
    statusFeature(context, events, apiAddress, services, machines.whereabouts),
    config.metrics &&
      (await import('./features/metrics/index.ts')).metricsFeature(context, clock, events, volumes),
  ])
  context.chunks.serve(chunkReaderOf(features.all))
  return { ...features, backups: backups.service, system: rollouts.system }
}
