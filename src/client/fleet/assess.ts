import type { FleetItem, SiteStatus } from '../../api/fleet-resources.ts'
import { clipped } from '../../api/report-limits.ts'
import { statusLimits, verifyStatus } from '../../api/signed-status.ts'
import type { StoredStatus } from '../../components/fleet.ts'
import { formatAge, sentence } from '../../core/status/phrases.ts'
import { followedIn, includesChannel } from './channels.ts'
import type { FleetSite } from './fleet-file.ts'

/** A site is silent once it has missed so many statuses. */
const missedMax = 3
const clockSkewMsMax = 120_000

type Verdict = Pick<FleetItem, 'state' | 'message' | 'hint'>

const verdict = (state: Verdict['state'], message = '', hint = ''): Verdict => ({ state, message, hint })
const checkWriters = 'Check who else can write to the off-site target.'

const withoutStatus = {
  missing: verdict(
    'silent',
    'Its off-site target has no status.',
    'A site writes one once it runs, with muster 0.5.0 or later. Drop a retired site with `muster fleet remove`.',
  ),
  oversized: verdict('invalid', `Its status is larger than ${statusLimits.bytes / 1_024} KiB.`, checkWriters),
  malformed: verdict('invalid', 'Its status is malformed.', checkWriters),
  forged: verdict(
    'invalid',
    "Its status is not signed with the site's key.",
    'If the site has a new token, run `muster fleet add` again. Otherwise the status is forged.',
  ),
}

interface Times {
  readonly nowMs: number
  /** The date of the newest status of this site that was accepted before. */
  readonly seenMs: number
}

/** Decides what to believe of what was found at a site's off-site target. */
export async function assess(
  site: FleetSite,
  stored: StoredStatus | { readonly fault: string },
  times: Times,
): Promise<FleetItem> {
  const item = { name: site.name, channels: site.channels }
  if (typeof stored === 'object' && 'fault' in stored) {
    const message = clipped(sentence(`its status cannot be read: ${stored.fault}`))
    return {
      ...item,
      ...verdict('unreadable', message, "Check this computer's access to the off-site target."),
      status: null,
    }
  }
  const status = typeof stored === 'string' ? stored : await verifyStatus(stored, site.key)
  if (typeof status === 'string') return { ...item, ...withoutStatus[status], status: null }
  return { ...item, ...(byDate(status, times) ?? byContent(status, site)), status }
}

function byDate({ timeMs, intervalMs }: SiteStatus, { nowMs, seenMs }: Times): Verdict | undefined {
  if (timeMs > nowMs + clockSkewMsMax)
    return verdict(
      'invalid',
      `Its status is dated ${formatAge(timeMs - nowMs)} in the future.`,
      'Check the clocks of the site and of this computer.',
    )
  if (timeMs < seenMs && seenMs <= nowMs + clockSkewMsMax)
    return verdict(
      'invalid',
      'Its status is older than one that was read before.',
      `It was replayed, unless the site's clock was set back. ${checkWriters}`,
    )
  if (nowMs - timeMs > missedMax * intervalMs)
    return verdict(
      'silent',
      `Its last status is ${formatAge(nowMs - timeMs)} old.`,
      "Check the site's power, uplink and clock.",
    )
  return undefined
}

function byContent(status: SiteStatus, { channels }: FleetSite): Verdict {
  const [problem, ...others] = status.problems
  if (problem !== undefined) {
    const { name, node, message, hint } = problem
    const more = others.length > 0 ? ` (${others.length} more)` : ''
    return verdict('degraded', `${name}${node && ` (${node})`}: ${message}${more}`, hint)
  }
  // Without its status, a promotion would not wait for such a site.
  const unlisted = followedIn(status).find((channel) => !includesChannel(channels, channel))
  if (unlisted !== undefined)
    return verdict(
      'degraded',
      `It follows ${unlisted}, which the fleet file does not list for it.`,
      'Run `muster fleet add` with a --channel for each of its channels.',
    )
  return status.isUpdating ? verdict('updating', 'An update is in progress.') : verdict('healthy')
}
