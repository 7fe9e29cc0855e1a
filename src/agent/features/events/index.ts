import { join } from 'node:path'
import { shownSystem } from '../../../core/model/rollout.ts'
import { errorText } from '../../../errors/index.ts'
import { within } from '../../../system/time.ts'
import { version } from '../../../version.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { Scrubber } from '../site/scrub.ts'
import { secretsOf } from '../site/secrets.ts'
import { Journal } from './journal.ts'
import { Recorder } from './recorder.ts'
import { machineBoot, startEvents } from './start-events.ts'

/** How long a stop waits for a disk that does not respond. */
const flushMs = 1_000

export interface EventsFeature extends Feature {
  readonly journal: Journal
  readonly counts: Recorder['counts']
  readonly secrets: ReturnType<typeof secretsOf>
  readonly scrub: (text: string) => string
  /** Does nothing unless the agent runs. A failure stops nothing else. */
  record(work: (recorder: Recorder) => void): void
}

/** Records this node's events. A feature has one by logging a reason that `catalogue.ts` marks with `isLogged`. */
export async function eventsFeature(context: Context): Promise<EventsFeature> {
  const { config, root, view, time, logger } = context
  const secrets = secretsOf({ config, keys: { ...context.keys, ...context.privateKeys }, root, view })
  const scrubber = new Scrubber(secrets)
  const scrub = (text: string): string => scrubber.text(text)
  const journal = await Journal.open({
    directory: join(root, config.stateDirectory),
    self: context.self,
    onFailure: (detail) =>
      logger.warn({ reason: 'EventsNotWritten' }, `events are kept in memory only: ${detail}`),
  })
  const recorder = new Recorder({ journal, view, timeMs: () => time.wallMs(), scrub, logger })
  let isRunning = false
  let lastFailure = ''
  const record: EventsFeature['record'] = (work) => {
    try {
      if (isRunning) work(recorder)
    } catch (error) {
      if (errorText(error) !== lastFailure) logger.error({ reason: 'EventsNotRecorded' }, errorText(error))
      lastFailure = errorText(error)
    }
  }
  const start = async (): Promise<void> => {
    const facts = { version, image: shownSystem(view().own)?.version ?? '', machineBoot: await machineBoot() }
    isRunning = true
    for (const event of startEvents(journal.entries, facts, context.boot.counter === 1))
      record(() => recorder.record({ ...event, at: context.startedAt }))
    context.tap.listen((reason, message) => record(() => recorder.logged(reason, message)))
    context.agent.watch(() => record(() => recorder.observePlan(context.glance().chain)))
  }
  const stop = (isClean: boolean): Promise<void> => {
    if (isClean) record(() => recorder.record({ code: 'AgentStopped', text: 'stopped its agent.' }))
    isRunning = false
    return within(time, flushMs, journal.flush())
  }
  return { journal, counts: recorder.counts, secrets, scrub, record, start, stop }
}
