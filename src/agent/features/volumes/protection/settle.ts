import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import {
  type FoundDirectory,
  lastGeneration,
  provenGeneration,
  servedDirectories,
  type Survey,
} from './survey.ts'

/** What is left to do with a directory whose node has missed the end of an operation. Valid only while none runs. */
export function settlingOf(
  found: FoundDirectory,
  volumes: readonly LocalVolume[],
  survey: Survey,
): 'place' | 'set-aside' | 'withdraw' | 'unstage' | undefined {
  const { stage, generation, path, peer } = found
  const volume = volumes.find(({ name }) => name === found.volume)
  if (stage === 'aside') return undefined
  if (stage === 'trash') return 'unstage'
  if (volume?.path === path && volume.node === peer.name) {
    if (generation >= lastGeneration(survey, found.volume)) return stage === 'live' ? undefined : 'place'
    // A restored etcd names data that has been replaced since, and pods may be using it.
    return stage === 'live' && generation < provenGeneration(survey, found.volume) ? 'withdraw' : undefined
  }
  if (stage === 'staged') return 'unstage'
  if (volume === undefined) return stage === 'held' ? 'set-aside' : undefined
  const current = directoryOf(volume.path)
  const isReplaced =
    current.name !== found.name &&
    current.generation >= generation &&
    (stage === 'held' || servedDirectories(survey, found.volume).some(({ name }) => name === current.name))
  return isReplaced ? 'set-aside' : undefined
}
