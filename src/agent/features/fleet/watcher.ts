import type { FleetRelease, SiteStatus } from '../../../api/fleet-resources.ts'
import { clipped, clippedWord } from '../../../api/report-limits.ts'
import type { SiteResource } from '../../../api/site-resources.ts'
import { isChanging } from '../../../apps/record.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import { within } from '../../../system/time.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { liveNodes } from '../alerts/peers.ts'
import { PlannedReboots } from '../alerts/planned-reboots.ts'
import type { AppHealth } from '../apps/health.ts'
import { isLockedOut } from '../site/locked-out.ts'
import type { SiteObserver } from '../site/observer.ts'
import type { HealthyTime } from './healthy-time.ts'
import { nodesIn, problemsIn, releasesIn } from './summary.ts'

const lookEveryMs = 30_000
/** A hanging disk must not silence the site. */
const saveMs = 1_000

export interface WatcherInit extends Uses<'self' | 'glance' | 'time' | 'view'> {
  readonly intervalMs: number
  readonly observer: Pick<SiteObserver, 'refresh' | 'site'>
  readonly checkApps: () => Promise<readonly AppHealth[]>
  readonly scrub: (text: string) => string
  readonly healthyTime: HealthyTime
  readonly file: Pick<JsonCache<unknown>, 'save'>
  /** Undefined: this node does not speak for the site. */
  readonly onStatus: (status: SiteStatus | undefined) => void
}

/** Looks at the site on every server, so that each can take over with a healthy time of its own. */
export class Watcher implements Controller {
  readonly name = 'fleet-watch'
  readonly everyMs: number
  /** A node that has just started has yet to meet the others. */
  readonly pausesFirst = true
  readonly #init: WatcherInit
  readonly #reboots = new PlannedReboots()
  #saving: Promise<void> | undefined

  constructor(init: WatcherInit) {
    this.#init = init
    this.everyMs = Math.min(lookEveryMs, init.intervalMs / 2)
  }

  async reconcile(): Promise<void> {
    const { self, glance, view, observer, checkApps, onStatus, healthyTime, file, time } = this.#init
    if (!liveNodes(glance(), 'control-plane').includes(self) || isLockedOut(view()))
      return onStatus(undefined)
    const [apps] = await Promise.all([checkApps(), observer.refresh('site')])
    onStatus(this.#observe(observer.site(), apps))
    this.#saving ??= file.save(healthyTime.tally).finally(() => (this.#saving = undefined))
    await within(time, saveMs, this.#saving)
  }

  #observe(site: SiteResource, apps: readonly AppHealth[]): SiteStatus {
    const { glance, scrub, healthyTime, intervalMs, time } = this.#init
    const rebooting = this.#reboots.observe(site.rollout, time.now())
    const problems = problemsIn(site, apps, rebooting).map((problem) => ({
      ...problem,
      message: clipped(scrub(problem.message)),
      hint: clipped(scrub(problem.hint)),
    }))
    const releases = releasesIn(site, glance())
    const isUpdating = rebooting.size > 0 || (site.applications ?? []).some(({ step }) => isChanging(step))
    this.#noteReboots(site)
    this.#noteRestarts(apps)
    healthyTime.observe({ releases: releases.map(keyOf), problem: problems[0]?.message, isUpdating })
    return {
      timeMs: healthyTime.tally.wallMs,
      intervalMs,
      cluster: site.plan?.clusterId.slice(0, 12) ?? '',
      writer: clippedWord(site.via.name),
      nodes: nodesIn(site),
      releases: releases.map((release) => ({ ...release, healthyMs: healthyTime.msOf(keyOf(release)) })),
      problems,
      isUpdating,
      setback: healthyTime.tally.setback,
      backupMs: site.backups?.latest ? 1_000 * site.backups.latest.takenAt : null,
    }
  }

  /** A node that panics now and then is back before that counts as a problem. */
  #noteReboots({ nodes }: SiteResource): void {
    const { healthyTime } = this.#init
    const longestMs = Math.max(...healthyTime.tally.releases.map(({ healthyMs }) => healthyMs))
    const booted = nodes.find(
      ({ report, ageMs }) => report?.usage && 1_000 * report.usage.uptimeSeconds + (ageMs ?? 0) < longestMs,
    )
    if (booted !== undefined) healthyTime.reset(`${booted.name} booted.`)
  }

  /** A pod that crashes now and then is ready at nearly every look. */
  #noteRestarts(apps: readonly AppHealth[]): void {
    const counts = apps.flatMap(({ name, restarts }) =>
      Object.entries(restarts).map(([pod, count]) => [`${pod} of ${name}`, count] as const),
    )
    this.#init.healthyTime.noteRestarts(new Map(counts))
  }
}

function keyOf({ application, ids }: Pick<FleetRelease, 'application' | 'ids'>): string {
  return [application, ...ids].join(' ')
}
