import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { apiVersion, type RolloutResource } from '../../../api/resources.ts'
import { safeLevel } from '../../../components/safe-level.ts'
import { digestOf } from '../../../components/site-config.ts'
import { announced, levelMax } from '../../../core/model/level.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import type { NodeGlance } from '../../../core/node/node-view.ts'
import { pollersOf } from '../../../core/planner/channel.ts'
import { namesIn } from '../../../system/files.ts'
import { machineMarks } from '../../../system/machine-marks.ts'
import { presentRollout } from '../../api/present-rollout.ts'
import { notYet } from '../../api/respond.ts'
import type { Controller, NextPass } from '../../runtime/controller.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import type { BackupController } from '../backups/controller.ts'
import type { RolloutWatch } from '../rollout-object/watch.ts'
import type { ChannelSituation } from './channel-poller.ts'
import { type ConfigHealth, configOnlyInstallations, configTrial } from './config-only.ts'
import { Intake } from './intake.ts'
import { ReleaseController, type ReleaseControllerInit } from './release-controller.ts'

type Paths = 'rollout' | 'releases' | 'site-config' | 'image-keys' | 'registry-image'

/** This node's part in rollouts: it receives releases, follows the site's channel, and reboots when it has the lease. */
export async function rolloutsFeature(
  context: Context,
  others: Pick<ReleaseControllerInit, 'node' | 'pods' | 'board'> & {
    readonly backups: BackupController
    readonly holds: RolloutWatch
  },
): Promise<Serving<Paths> & { readonly system: ReleaseController; readonly intake: Intake }> {
  const { agent, ownConfig, installations, token, time } = context
  const keys = await imageKeysOf(context.root)
  const open = context.registry(keys, context.signal)
  const progress = (): RolloutResource =>
    presentRollout(agent.view(), token.operatorKey, time.wallMs() / 1_000)
  const poller =
    installations &&
    new (await import('./channel-poller.ts')).ChannelPoller({
      ...context,
      situation: () => channelSituation(context.glance(), others.holds),
      isCutOff: () => others.holds.isCutOff,
      report: (report) => agent.push({ kind: 'channel', report }),
      progress,
      open,
    })
  const configOnly = {
    site: ownConfig.site,
    checkHealth: () => healthOf(context),
    restartAgent: context.restart,
  }
  const system = new ReleaseController({
    ...context,
    ...others,
    installations: installations ?? configOnlyInstallations(configOnly),
    origin: poller && ((chunk) => poller.fetch(chunk)),
  })
  const intake = new Intake({ prepare: (releases, work) => system.receive(releases, work) }, open)
  const trial = ownConfig.isTrial && configTrial(configOnly, context.now)
  return {
    system,
    intake,
    controllers: [system, system.check, poller, imageTrial(context), trial].flatMap((one) => one || []),
    readChunk: (chunk) => system.readChunk(chunk),
    routes: {
      'GET /v1/rollout': progress,
      'GET /v1/site-config': async () => {
        const { state, config } = progress()
        const texts = await ownConfig.site.texts()
        // Do not offer a configuration that has failed as the base for the next one.
        const rolledOut = state === 'halted' ? undefined : texts.find((each) => digestOf(each) === config?.id)
        const text =
          rolledOut ?? texts.at(-1) ?? notYet('No configuration file on this node contains a token.')
        return { apiVersion, kind: 'SiteConfig', text }
      },
      'GET /v1/image-keys': () => ({ apiVersion, kind: 'ImageKeys', keys }),
      'GET /v1/registry-image': ({ reference }) => intake.lookUp(reference),
      'POST /v1/releases': (releases, response) => intake.receive(releases, response, time),
      'POST /v1/releases/{piece}': (chunk) => {
        intake.acceptChunk(chunk)
        return { apiVersion, kind: 'Piece' }
      },
    },
    stop: () => poller?.close(),
  }
}

function channelSituation(
  { chain, membership }: NodeGlance,
  watch: RolloutWatch,
): ChannelSituation | undefined {
  const body = chain.newest?.plan.body
  if (body?.rollout?.channel === undefined) return undefined
  const isPoller = pollersOf(body, membership).some(({ nodeId }) => nodeId === membership.self)
  const [rollout, channel] = [rolloutOf(body), body.rollout.channel]
  if (channel.isDelegated !== true) return { rollout, isPoller }
  const choice = watch.choice()
  if (choice === undefined || 'reason' in choice) return undefined
  return { rollout: { ...rollout, channel: { ...channel, reference: choice.reference } }, isPoller, choice }
}

function healthOf({ status, connected }: Context): ConfigHealth {
  const { conditions } = status()
  const k3sReady = conditions.some((one) => one.type === 'K3sReady' && one.status === 'true')
  return { peers: connected(), k3sReady, conditions }
}

/** If the node has announced less than its highest protocol level, tells the core when its image has passed the trial. */
function imageTrial({ root, facts, agent }: Context): Controller | undefined {
  if (announced(facts.version).level === levelMax) return undefined
  const reconcile = async (): Promise<NextPass> => {
    if ((await safeLevel(root)) < levelMax) return undefined
    agent.push({ kind: 'proven' })
    return 'done'
  }
  return { name: 'image-trial', everyMs: 10_000, pausesFirst: true, reconcile }
}

/** Public keys that may sign images for this machine, in PEM. */
async function imageKeysOf(root: string): Promise<readonly string[]> {
  const directory = join(root, machineMarks.imageKeys)
  const names = (await namesIn(directory)).filter((name) => name.endsWith('.pem'))
  return Promise.all(names.map((name) => readFile(join(directory, name), 'utf8')))
}
