import type { FleetPromotion } from '../../api/fleet-resources.ts'
import { apiVersion } from '../../api/resources.ts'
import { compareAppVersions } from '../../apps/admit.ts'
import { compareVersions } from '../../core/model/version.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { dockerAccess } from '../../os/registry/docker-access.ts'
import { parseDestination } from '../../os/registry/push.ts'
import { referenceText, tagPattern } from '../../os/registry/reference.ts'
import { Uploader } from '../../os/registry/uploader.ts'
import { closing } from '../../system/disposable.ts'
import { type Candidate, readCandidate, titleOf } from './candidate.ts'
import { readFleetFile } from './fleet-file.ts'
import { blockersOf, sitesOn } from './gate.ts'
import { type FleetAccess, readFleet } from './status.ts'

export interface PromoteOptions {
  /** `oci:REGISTRY/REPOSITORY:TAG`, and another tag of that repository. */
  readonly from: string
  readonly to: string
  readonly healthyMs: number
  readonly isDryRun: boolean
}

const blockersShownMax = 20

/** The first tag is read once, and the second gets those very bytes. Throws ERR_FLEET_*, ERR_REGISTRY_*. */
export async function promote(
  fleet: FleetAccess,
  { from, to, healthyMs, isDryRun }: PromoteOptions,
): Promise<FleetPromotion> {
  const source = parseDestination(from)
  if (!tagPattern.test(to) || to === source.tag)
    throw usage('the second channel must be another tag of the same repository, such as stable')
  const listed = readFleetFile(fleet.path)
  const options = { access: dockerAccess(fleet.environment), signal: fleet.signal }
  await using uploader = closing(new Uploader(source, options))
  const manifest = await uploader.manifest(source.tag)
  if (manifest === undefined)
    throw new MusterError('ERR_REGISTRY_NOT_FOUND', {
      reference: from,
      detail: 'there is no such repository or tag',
    })
  const candidate = await readCandidate(source, manifest, options)
  const sites = sitesOn(from, (await readFleet(fleet, listed)).items)
  const release = titleOf(candidate)
  const reference = referenceText({ ...source, tag: to, digest: manifest.digest })
  const result = { apiVersion, kind: 'FleetPromotion', release, reference } as const

  const present = await uploader.manifest(to)
  if (present?.digest === manifest.digest) return { ...result, outcome: 'unchanged', sites: [] }
  if (present !== undefined) requireSuccessor(candidate, await readCandidate(source, present, options), to)
  const blockers = blockersOf(candidate, sites, healthyMs)
  if (blockers.length > 0)
    throw new MusterError('ERR_FLEET_UNPROVEN', { release, to, detail: linesOf(blockers) })
  if (!isDryRun) await uploader.tagManifest(manifest, to)
  return { ...result, outcome: isDryRun ? 'allowed' : 'promoted', sites: sites.map(({ name }) => name) }
}

/** A tag that moves back would stop the rollouts of the sites that follow it. */
function requireSuccessor(candidate: Candidate, present: Candidate, to: string): void {
  const compare = candidate.application === '' ? compareVersions : compareAppVersions
  if (candidate.application !== present.application || compare(candidate.version, present.version) < 0)
    throw new MusterError('ERR_FLEET_DOWNGRADE', {
      release: titleOf(candidate),
      to,
      present: titleOf(present),
    })
}

function linesOf(blockers: readonly string[]): string {
  const more = blockers.length > blockersShownMax ? [`The list has ${blockers.length} sites in all.`] : []
  return [...blockers.slice(0, blockersShownMax), ...more]
    .map((line) => `\n  ${line}`)
    .join('')
    .replace(/\.$/, '')
}
