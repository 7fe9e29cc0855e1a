import type { VolumeItem } from '../../../../api/site-resources.ts'
import type { VolumeBackup } from '../../../../api/volume-resources.ts'
import { lastBackup } from '../../../../core/backups/volume-choice.ts'
import { fetchedCountsSeconds, policyOf } from '../../../../core/backups/volume-policy.ts'
import { computer, directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { onlyCopyHint } from '../../../../core/status/backups.ts'
import type { Fault } from '../work.ts'
import { pathAt } from './directories.ts'
import { unsavedFault, withdrawnFault } from './provenance.ts'
import { withdrawnData } from './subjects.ts'
import { backupsOf, lastGeneration, type Survey } from './survey.ts'

/** How long a first backup or a copy may take before the volume counts as unprotected. */
const graceSeconds = 900

const outdatedFault: Fault = { detail: 'it has later data than etcd names', remedy: 'See `muster why`.' }

interface Situation {
  readonly survey: Survey
  readonly volumes: readonly LocalVolume[]
  /** Seconds since 1970. */
  readonly now: number
  /** Whether the site has no other node, and no off-site target on another machine. */
  readonly isAlone: boolean
}

/** Adds what the nodes report to the cluster's list. */
export function presentVolumes(items: readonly VolumeItem[], situation: Situation): readonly VolumeItem[] {
  const { survey, volumes } = situation
  const backups = Map.groupBy(
    backupsOf(survey.copies.filter(({ isDamaged, isSlim }) => !isDamaged || isSlim)),
    ({ volume }) => volume,
  )
  const listed = items.map((item): VolumeItem => {
    const volume = volumes.find(({ name, path }) => name === item.name && path === item.path)
    if (!volume?.shape) return { ...item, protection: 'unsupported' }
    const found = survey.directories.find(
      ({ path, peer, stage }) => path === item.path && peer.name === item.node && stage === 'live',
    )
    const own = backups.get(item.name) ?? []
    // A directory is set aside only for later data, even if no reachable node has that.
    const isOutdated =
      directoryOf(item.path).generation < lastGeneration(survey, item.name) ||
      (!found && withdrawnData(survey, volume) !== undefined)
    return {
      ...item,
      ...(isOutdated && item.state === 'available' && { state: 'outdated' }),
      bytes: found?.bytes ?? own[0]?.bytes,
      isFilling: found?.isFilling,
      backup: lastBackup(own),
      ...protectionOf(
        volume,
        own,
        isOutdated && item.state !== 'moving' ? outdatedFault : found?.fault,
        situation,
      ),
    }
  })
  const aside = survey.directories
    .filter(({ stage }) => stage === 'aside')
    .map(({ volume: name, claim, peer, path, bytes, fault }): VolumeItem => ({
      name,
      claim,
      node: peer.name,
      path: pathAt('aside', path),
      createdAt: 0,
      state: 'set-aside',
      bytes,
      ...([unsavedFault.detail, withdrawnFault.detail].includes(fault?.detail ?? '') && {
        problem: `the data that ${peer.name} has set aside may have writes that the current data lacks`,
        remedy: `Copy what you need from ${pathAt('aside', path)}, then discard it with --accept-loss ${claim}.`,
      }),
    }))
  return [...listed, ...aside]
}

function protectionOf(
  { name, node, path, createdAt, annotations }: LocalVolume,
  backups: readonly VolumeBackup[],
  fault: Fault | undefined,
  { now, isAlone, survey }: Situation,
): Pick<VolumeItem, 'protection' | 'problem' | 'remedy' | 'fetchedAt'> {
  const { isOn, everySeconds, mistakes } = policyOf(annotations)
  const unprotected = (problem: string, remedy = 'Run `muster volume backup` to see why.') =>
    ({ protection: 'unprotected', problem, remedy }) as const
  if (!isOn) return { protection: 'off' }
  if (fault) return unprotected(fault.detail, fault.remedy)
  if (mistakes.length > 0)
    return unprotected(`its annotation ${mistakes[0]}`, 'Correct it. Until then, the default applies.')
  // A backup from before a move or a restore is of other data.
  const own = backups.filter(({ directory }) => directory === directoryOf(path).name)
  if ((lastBackup(own)?.takenAt ?? 0) > now + graceSeconds)
    return unprotected(
      'its last backup is dated in the future',
      'Correct the clock of its node, and run `muster volume backup`.',
    )
  const recent = own.filter(
    ({ takenAt }) => takenAt <= now + graceSeconds && now - takenAt < 2 * everySeconds + graceSeconds,
  )
  // During a move, the volume names no node.
  const keepers = survey.directories.flatMap(({ volume, stage, generation, peer }) =>
    volume === name && (stage === 'live' || stage === 'held') && generation >= directoryOf(path).generation
      ? peer.name
      : [],
  )
  if (recent.length > 0 && isAlone) {
    const fetched = lastBackup(own.filter(({ places }) => places.includes(computer)))
    return fetched && now - fetched.takenAt < fetchedCountsSeconds
      ? { protection: 'protected', fetchedAt: fetched.takenAt }
      : {
          protection: 'local',
          problem: 'the only copy of its backups is on the same machine',
          remedy: onlyCopyHint,
        }
  }
  if (recent.some((one) => one.places.some((place) => ![node, one.node, ...keepers].includes(place))))
    return { protection: 'protected' }
  if (Math.abs(now - createdAt) < graceSeconds) return { protection: 'pending' }
  if (recent.length > 0)
    return unprotected(
      'no other reachable node has a recent backup',
      'Bring the other nodes back. Each needs restic.',
    )
  if (own.length === 0 && backups.length > 0)
    return unprotected('it has had no backup since it was moved or restored')
  return unprotected(backups.length === 0 ? 'it has no backup' : 'its backup is overdue')
}
