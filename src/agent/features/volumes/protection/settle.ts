import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { type FoundDirectory, lastGeneration, servedDirectories, type Survey } from './survey.ts'

/** What is left to do with a directory whose node has missed the end of an operation. Valid only while none runs. */
export function settlingOf(
  found: FoundDirectory,
  volumes: readonly LocalVolume[],
  survey: Survey,
): 'place' | 'set-aside' | 'unstage' | undefined {
  const { stage, generation, path, peer } = found
  const volume = volumes.find(({ name }) => name === found.volume)
  if (stage === 'aside') return undefined
  if (stage === 'trash') return 'unstage'
  if (volume?.path === path && volume.node === peer.name)
    return stage !== 'live' && generation >= lastGeneration(survey, found.volume) ? 'place' : undefined
  if (stage === 'staged') return 'unstage'
  if (volume === undefined) return stage === 'held' ? 'set-aside' : undefined
  const current = directoryOf(volume.path)
  const isReplaced =
    current.name !== found.name &&
    current.generation >= generation &&
    servedDirectories(survey, found.volume).some(({ name }) => name === current.name)
  return isReplaced ? 'set-aside' : undefined
}
