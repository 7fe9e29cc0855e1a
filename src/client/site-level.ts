import { levelMin } from '../core/model/level.ts'
import { MusterError } from '../errors/index.ts'

/** ERR_SITE_LEVEL. */
export function belowLevel(level: number): MusterError {
  return new MusterError('ERR_SITE_LEVEL', { level, needed: levelMin })
}

/**
 * Refuses a cluster whose nodes may not understand this version's requests, or run beside its image. Call it before anything
 * is uploaded or signed. A site that has not bootstrapped has no level yet. Throws ERR_SITE_LEVEL.
 */
export function requireLevel({
  clusterId,
  level = 1,
}: {
  readonly clusterId: string
  readonly level?: number
}): void {
  if (clusterId !== '' && level < levelMin) throw belowLevel(level)
}
