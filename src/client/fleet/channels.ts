import type { SiteStatus } from '../../api/fleet-resources.ts'
import { orElse } from '../../core/model/or-else.ts'
import { parseReference, referenceText } from '../../os/registry/reference.ts'

/** Whether a list of tags and references names this channel. A tag stands for that tag of every repository. */
export function includesChannel(listed: readonly string[], channel: string): boolean {
  const wanted = inFull(channel)
  return listed.some((one) => (one.includes(':') ? inFull(one) === wanted : wanted.endsWith(`:${one}`)))
}

export function followedIn(status: SiteStatus | null): readonly string[] {
  return status?.releases.flatMap(({ channel }) => channel || []) ?? []
}

function inFull(reference: string): string {
  return orElse(() => referenceText(parseReference(reference)), reference)
}
