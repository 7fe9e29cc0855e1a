import { existsSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import type { AppDiff, AppItem, AppList, AppRequestBody, AppUpload } from '../../../api/app-resources.ts'
import { apiVersion } from '../../../api/resources.ts'
import type { OperationItem } from '../../../api/site-resources.ts'
import { appPaths } from '../../../apps/places.ts'
import { type Submission, submissionCodec } from '../../../apps/request.ts'
import { AppStore } from '../../../apps/store.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { parseJson } from '../../../core/model/json.ts'
import type { SiteResponder } from '../../../core/model/site-ports.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { messageOf, usage } from '../../../errors/index.ts'
import { isWitness } from '../../../core/model/member.ts'
import { offNodes } from '../../off-nodes.ts'
import { liveNodes } from '../alerts/peers.ts'
import type { Audit } from '../../operations/audit.ts'
import type { Context } from '../../runtime/feature.ts'
import type { Intake } from '../rollouts/intake.ts'
import { Applier, type ApplierInit } from './applier.ts'
import { Channels } from './channels.ts'
import { applicationsCurrent } from './condition.ts'
import { Coordinator } from './coordinator.ts'
import { Diffs } from './diffs.ts'
import { Exchange } from './exchange.ts'
import { type AppHealth, checkHealth } from './health.ts'
import { HealthCheck } from './health-check.ts'
import { Holder } from './holder.ts'
import { Lease } from './lease.ts'
import { Library } from './library.ts'
import { Media } from './media.ts'
import { Memory } from './memory.ts'
import { offsiteCopies } from './offsite.ts'
import { situationOf } from './situation.ts'
import { type ImageStager, upgradeFromStick } from './stick-image.ts'

/** What applications need of other features. */
export interface Neighbours extends Pick<ApplierInit, 'backUpEtcd' | 'backUpVolumes' | 'board'> {
  readonly audit: Audit
  /** Whether this node is a ready server with a current plan. */
  readonly isServing: () => boolean
  readonly intake: Pick<Intake, 'receiveWith'>
  readonly stageImage: ImageStager
}

export interface Apps {
  readonly answer: SiteResponder
  items(): readonly AppItem[]
  health(): Promise<readonly AppHealth[]>
  operations(): readonly OperationItem[]
  conditions(): readonly (ConditionDraft | undefined)[]
  readChunk(chunk: Hash): Promise<Uint8Array | undefined>
  list(): Promise<AppList>
  submit(body: AppRequestBody): Promise<AppList>
  diff(body: AppRequestBody): Promise<AppDiff>
  receive(upload: AppUpload, response: ServerResponse): Promise<void>
}

/** Ties the parts of this folder together, and starts their controllers. */
export async function openApps(context: Context, neighbours: Neighbours): Promise<Apps> {
  const { root, config, time } = context
  const store = await AppStore.open(join(root, appPaths.directory))
  const memory = await Memory.open(join(root, config.stateDirectory, appPaths.memory), time)
  const base = {
    ...context,
    ...neighbours,
    ...(await context.appPorts()),
    appStore: store,
    memory,
    situation: () => situationOf(context),
  }
  const library = new Library(base)
  const holder = new Holder({ ...base, library })
  const lease = new Lease(base)
  const exchange = new Exchange(base)
  const coordinator = new Coordinator({ ...base, library, exchange, lease })
  const all = { ...base, library, exchange, lease, coordinator }
  const media = new Media({ ...all, upgrade: (pack, onProgress) => upgradeFromStick(base, pack, onProgress) })
  const diffs = new Diffs(all)
  exchange.serve({
    announce: (announcement) => holder.hear(announcement),
    submit: (submission, isDryRun) => coordinator.submit(submission, isDryRun),
    diff: (submission) => diffs.ask(submission),
    list: () => coordinator.list(),
  })
  const items = (): readonly AppItem[] => memory.announcement.items
  const off = (): readonly string[] =>
    offNodes(context.view(), () => context.network.peers()).map(({ name }) => name)
  const health = (): Promise<readonly AppHealth[]> => checkHealth(all, items(), off())
  const canCheck = (): boolean =>
    liveNodes(context.glance(), 'control-plane').includes(context.self) && !isWitness(context.view().own)
  const healthCheck = new HealthCheck({ ...context, canCheck, items, off, check: health })
  context.runtime.start(
    healthCheck,
    holder,
    coordinator,
    lease,
    new Applier(all),
    new Channels(all),
    media,
    offsiteCopies(all),
  )
  const isArriving = (): boolean => coordinator.isExpecting || existsSync(join(root, appPaths.media))
  const listOf = (items: readonly AppItem[], source: AppList['source'] = 'cluster'): AppList => ({
    apiVersion,
    kind: 'AppList',
    source,
    ...(items.length === 0 && isArriving() && { isArriving: true }),
    items,
  })
  return {
    answer: (request, from) => exchange.answer(request, from),
    items,
    health,
    operations: () => memory.operations,
    conditions: () => [
      applicationsCurrent(memory.announcement.items, holder.report, media.installBlocker),
      healthCheck.condition,
      media.condition,
    ],
    readChunk: (chunk) => library.readChunk(chunk),
    list: () => exchange.list().then(listOf, () => listOf(memory.announcement.items, 'cache')),
    submit: async (body) => listOf(await exchange.submit(decoded(body))),
    diff: async (body) => exchange.diff(decoded(body)),
    receive: ({ id, credentials }, response) =>
      neighbours.intake.receiveWith(response, time, async (work) =>
        credentials === undefined
          ? library.receive(id, work)
          : library.retrieve(id, { items: await exchange.list(), credentials }, work),
      ),
  }
}

function decoded({ submission }: AppRequestBody): Submission {
  try {
    return submissionCodec.read(parseJson(submission), '')
  } catch (error) {
    throw usage(`invalid request: ${messageOf(error)}`)
  }
}
