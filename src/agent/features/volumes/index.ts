import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import { apiVersion } from '../../../api/resources.ts'
import type { OperationItem, VolumeItem, VolumeList } from '../../../api/site-resources.ts'
import type { VolumeBackup, VolumeEvent } from '../../../api/volume-resources.ts'
import { accessOf } from '../../../core/model/access.ts'
import { levelOf } from '../../../core/model/level.ts'
import { defaultStorage, type LocalVolume, storeDirectory } from '../../../core/model/volumes.ts'
import { MusterError } from '../../../errors/index.ts'
import { exists, namesIn } from '../../../system/files.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import { within } from '../../../system/time.ts'
import { notYet, streamLines } from '../../api/respond.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import { volumesAvailable, volumesProtected } from './condition.ts'
import { VolumeInventory } from './inventory.ts'
import type { Export, ExportedFile } from './protection/exports.ts'
import type { Protection } from './protection/index.ts'
import type { Parts } from './protection/parts.ts'
import { StartGuard } from './start-guard.ts'
import { type Evacuator, failure, type Fault, faultOf, type Work } from './work.ts'

/** Clusters that were bootstrapped at this level back up their volumes by default. */
const defaultFromLevel = 4
/** A command must not wait long for an API that has lost its quorum, or for a node that has just died. */
const listMsMax = 2_000
const lineBytes = 256 * 1_024

export interface VolumesFeature extends Serving<'volumes'> {
  readonly items: () => readonly VolumeItem[]
  /** For one attempt to leave. Undefined if this node neither saves nor moves any volume. */
  readonly evacuate: (drainMs: number, mustMove: (claim: string) => boolean) => Evacuator | undefined
  /** The move or restore that is under way. Throws if no server can tell. */
  readonly operations: () => Promise<readonly OperationItem[]>
  /** Has etcd name the node of each new volume, so that a restore from its next backup trusts that node's backups. */
  readonly recordWriters: () => Promise<void>
  /** Backs up the volumes of a namespace now, and waits. Empty if the site backs up none. Throws ERR_VOLUME. */
  readonly backUpNamespace: (
    namespace: string,
    signal: AbortSignal,
    report?: Work['report'],
  ) => Promise<readonly VolumeBackup[]>
}

/** Knows the local volumes. The code that saves and moves them is loaded once there are any. */
export function volumesFeature(
  context: Context,
  shared: Pick<Parts, 'board' | 'audit' | 'diskAlarm'>,
): VolumesFeature {
  const { root, config, kubernetes, time, view, logger, guardReset } = context
  const cache = new JsonCache<readonly LocalVolume[]>(join(root, config.stateDirectory, 'volumes.json'))
  const inventory = new VolumeInventory({
    ...context,
    volumes: kubernetes.volumes,
    cache,
    dials: () => context.network.peers(),
    backups: () => (isTurnedOn(context) ? (blockerOf(context) ? 'unable' : 'on') : 'off'),
  })
  let loading: Promise<Protection> | undefined
  let loaded: Protection | undefined
  const load = async (): Promise<Protection> => {
    const blocker = blockerOf(context)
    if (blocker) throw failure(blocker.detail, blocker.remedy)
    loading ??= import('./protection/index.ts').then(({ startProtection }) =>
      startProtection({ ...context, ...shared }, inventory),
    )
    loading.catch(() => (loading = undefined))
    return (loaded = await loading)
  }
  const isUsed = (): boolean => inventory.known?.some(({ shape }) => shape) === true && !blockerOf(context)
  const items = (current = view()): readonly VolumeItem[] => {
    const all = inventory.items(current)
    if (loaded) return loaded.present(all)
    return isUsed() || blockerOf(context) ? all : all.map((item) => ({ ...item, protection: 'unsupported' }))
  }
  const list = async (): Promise<VolumeList> => {
    const isCurrent = await within(time, listMsMax, inventory.current()).catch(() => undefined)
    if (isUsed() || loaded)
      await within(
        time,
        2 * listMsMax,
        load().then((protection) => protection.backups()),
      ).catch(() => undefined)
    const source = isCurrent ? 'cluster' : inventory.known === undefined ? 'none' : 'cache'
    return {
      apiVersion,
      kind: 'VolumeList',
      source,
      hasBackups: !blockerOf(context),
      ...(loaded?.isAlone && { isAlone: true }),
      items: items(),
    }
  }
  const stream = <Result>(
    response: ServerResponse,
    run: (protection: Protection, work: Work, send: (line: VolumeEvent<never>) => boolean) => Promise<Result>,
  ): Promise<void> =>
    streamLines<VolumeEvent<Result>>(response, time, async (send, signal) => {
      let last = ''
      const report = (message: string): void =>
        void (message !== last && send({ kind: 'Waiting', message: (last = message) }))
      send({
        kind: 'Done',
        result: await load()
          .then((protection) => run(protection, { signal, report }, send))
          .catch(explain),
      })
    })
  const sendFiles = <Result>(
    response: ServerResponse,
    id: string,
    choose: (files: Export) => AsyncGenerator<ExportedFile, Result>,
  ): Promise<void> =>
    stream(response, async (protection, work, send) => {
      const files = choose(await protection.export(id, work))
      for (;;) {
        const next = await files.next()
        if (next.done) return next.value
        const [name, content] = next.value
        for (let at = 0; at < content.length; at += lineBytes)
          if (!send({ kind: 'Data', name, data: content.toString('base64', at, at + lineBytes) }))
            await once(response, 'drain', work)
      }
    })
  context.volumeExchange.serve(async (request, from) => {
    const response = await load().then(
      (protection) => protection.respond(request, from),
      (error: unknown) => ({ fault: faultOf(error) }),
    )
    return Buffer.from(JSON.stringify(response))
  })
  const reconcile = async (): Promise<void> => {
    await inventory.reconcile()
    if (isUsed() || (!blockerOf(context) && (await exists(join(root, storeDirectory))))) await load()
  }
  const guard = new StartGuard({
    ...context,
    setOutdatedAside: async () => {
      // The cached list names the directories of other storage classes.
      await within(time, listMsMax, inventory.reconcile()).catch(() => undefined)
      const names = await namesIn(join(root, defaultStorage)).catch(() => [])
      if (blockerOf(context) || (!isUsed() && names.length === 0)) return
      // A damaged store of backups must not stand in the way of a recovery.
      const protection = await load().catch((error: unknown) => {
        logger.warn({ reason: 'Volumes' }, `cannot check for later data: ${faultOf(error).detail}`)
      })
      await protection?.setOutdatedAside({ signal: context.signal, report: () => undefined })
    },
  })
  return {
    waiting: () => guard.waiting,
    aroundK3s: (k3s) => guard.around(k3s),
    controllers: [
      {
        name: 'volumes',
        everyMs: 20_000,
        failure: { reason: 'Volumes', what: 'cannot list the volumes' },
        reconcile,
      },
      {
        name: 'volume-guard',
        everyMs: 1_000,
        failure: { reason: 'Volumes', what: 'cannot guard a new volume' },
        reconcile: () => inventory.guardNew(),
      },
      ...(guardReset
        ? [
            {
              name: 'reset-guard',
              everyMs: 9_000,
              failure: { reason: 'Volumes', what: 'cannot check what a reset would erase' },
              reconcile: async (): Promise<void> => {
                const note = await guardReset(await inventory.mountedPaths())
                if (note !== undefined) logger.warn({ reason: 'ResetCancelled' }, note)
              },
            },
          ]
        : []),
    ],
    items,
    conditions: (current) => {
      const all = items(current)
      return [volumesProtected(all, blockerOf(context)), volumesAvailable(all, current)]
    },
    readChunk: async (chunk) => loaded?.readChunk(chunk),
    evacuate: (drainMs, mustMove) => {
      if (!isUsed()) return undefined
      let departure: Evacuator | undefined
      const open = async (): Promise<Evacuator> => (departure ??= (await load()).departure(drainMs, mustMove))
      return {
        move: async (work) => (await open()).move(work),
        finish: async (work) => (await open()).finish(work),
      }
    },
    operations: async () => (isUsed() || loaded ? (await load()).operations() : []),
    recordWriters: async () => {
      if (!blockerOf(context)) await inventory.current()
      if (isUsed()) await (await load()).recordWriters()
    },
    backUpNamespace: async (namespace, signal, report = () => undefined) => {
      if (!blockerOf(context)) await inventory.current()
      return isUsed() ? (await load()).backUp({ namespace }, { signal, report }).catch(explain) : []
    },
    routes: {
      'GET /v1/volumes': list,
      'GET /v1/volumes/backups': async () => ({
        apiVersion,
        kind: 'VolumeBackupList',
        items: await (await load()).backups(),
      }),
      'POST /v1/volumes/backups': (body, response) =>
        stream(response, (protection, work) => protection.backUp(body, work)),
      'GET /v1/volumes/others': async () => ({
        apiVersion,
        kind: 'OtherStorageList',
        items:
          (await kubernetes.volumes.others(inventory.known ?? [])) ??
          notYet('Only a server whose Kubernetes API responds can list the pods.'),
      }),
      'GET /v1/volumes/holdings': async () => ({
        apiVersion,
        kind: 'VolumeHoldingList',
        items: await (await load()).holdings(),
      }),
      'POST /v1/volumes/verify': (body, response) =>
        stream(response, (protection, work) => protection.verify(body, work)),
      'POST /v1/volumes/outdated': (body, response) =>
        stream(response, (protection, work) => protection.outdated(body, work)),
      'POST /v1/volumes/proposal': (body, response) =>
        stream(response, (protection, work) => protection.askServer('propose', body, work)),
      'POST /v1/volumes/command': (body, response) =>
        stream(response, (protection, work) => protection.command(body, work)),
      'GET /v1/volumes/operation': (query, response) =>
        stream(response, (protection, work) => protection.askServer('follow', query, work)),
      'GET /v1/volumes/download': ({ id }, response) =>
        sendFiles(response, id, (files) => files.forRestore()),
      'POST /v1/volumes/export': ({ id, have }, response) =>
        sendFiles(response, id, (files) => files.forCopy(have)),
      'POST /v1/volumes/receipt': async (receipt) => ({
        apiVersion,
        kind: 'Receipt',
        isElsewhere: await (await load()).noteFetched(receipt).catch(explain),
      }),
      'POST /v1/volumes/import': async ({ catalog }) => ({
        apiVersion,
        kind: 'VolumeImport',
        ...(await (await load()).imports.offer(catalog).catch(explain)),
      }),
      'POST /v1/volumes/visit': (visit, response) =>
        stream(response, ({ computer }, { signal, report }, send) =>
          computer.attend({ ...visit, send, signal }, () => report('waiting for errands')),
        ),
      'POST /v1/volumes/errand': async (result) => {
        await (await load()).computer.answer(result)
        return { apiVersion, kind: 'ErrandReceipt' }
      },
      'POST /v1/volumes/import/file': async (upload) => {
        try {
          await (await load()).imports.receive(upload)
        } catch (error) {
          // The client sees no response before it has sent everything.
          for await (const _ of upload.parts);
          explain(error)
        }
        return { apiVersion, kind: 'ImportedFile' }
      },
    },
  }
}

function isTurnedOn({ config, glance }: Context): boolean {
  return config.volumes?.isOn ?? levelOf(glance().chain.headers[0]?.header) >= defaultFromLevel
}

/** Why this node neither saves nor moves volumes. */
function blockerOf(context: Context): Fault | undefined {
  const { glance, openVolumes } = context
  const { newest } = glance().chain
  if (newest === undefined) return { detail: 'there is no cluster yet', remedy: 'See `muster why`.' }
  if (!isTurnedOn(context))
    return {
      detail: 'volume backups are off',
      remedy: "Set `muster.volumes.backup: true` in the site's configuration.",
    }
  if (openVolumes === undefined)
    return { detail: 'restic is not installed', remedy: 'Install it on every node, and restart the agents.' }
  if (accessOf(newest.plan.body).operators.length === 0)
    return {
      detail: 'the cluster has no operator key to encrypt backups to',
      remedy: 'Save the volumes with another tool.',
    }
  return undefined
}

/** A failure of restic or of a disk is no bug of muster. */
function explain(error: unknown): never {
  throw error instanceof MusterError ? error : failure(faultOf(error).detail)
}
