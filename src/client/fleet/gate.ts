import type { FleetItem, FleetRelease } from '../../api/fleet-resources.ts'
import { formatAge, listed } from '../../core/status/phrases.ts'
import { type Candidate, titleOf } from './candidate.ts'
import { followedIn, includesChannel } from './channels.ts'

// When a release may leave its channel. Pure.

/** The sites that the fleet file or their own status puts on a channel, and those of which neither tells. */
export function sitesOn(channel: string, items: readonly FleetItem[]): readonly FleetItem[] {
  return items.filter(
    ({ channels, status, state }) =>
      includesChannel([...channels, ...followedIn(status)], channel) ||
      (channels.length === 0 && ['silent', 'invalid', 'unreadable'].includes(state)),
  )
}

/** Sentences. There are none if these sites have proven the release. */
export function blockersOf(
  candidate: Candidate,
  sites: readonly FleetItem[],
  healthyMs: number,
): readonly string[] {
  if (sites.length === 0) return ['No site of the fleet is on the first channel.']
  const ofSites = sites.flatMap((site) => blockerAt(site, candidate, healthyMs) ?? [])
  if (ofSites.length > 0) return ofSites
  const proven = sites.flatMap((site) => runningAt(site, candidate)?.ids ?? [])
  return candidate.builds
    .filter(({ id }) => !proven.some((start) => id.startsWith(start)))
    .map(({ architecture }) => `No site of the first channel runs its image for ${architecture}.`)
}

function runningAt({ status }: FleetItem, { application }: Candidate): FleetRelease | undefined {
  return status?.releases.find((release) => release.application === application && release.ids.length > 0)
}

function blockerAt(site: FleetItem, candidate: Candidate, healthyMs: number): string | undefined {
  const { name, state, message, status } = site
  if (state !== 'healthy') return `${name} is ${state}. ${message}`
  const running = runningAt(site, candidate)
  if (running === undefined) return `${name} does not run ${candidate.application || 'a muster image'}.`
  if (!running.ids.every((start) => candidate.builds.some(({ id }) => id.startsWith(start)))) {
    const version = listed(running.versions)
    return `${name} runs ${version === candidate.version ? 'another build of ' : ''}${titleOf({ ...candidate, version })}.`
  }
  if (running.healthyMs >= healthyMs) return undefined
  const setback = status?.setback ? ` Its last problem: ${status.setback}` : ''
  return `${name} has been healthy with it for ${formatAge(running.healthyMs)} of ${formatAge(healthyMs)}.${setback}`
}
