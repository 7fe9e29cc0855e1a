import { exposureOf } from '../system/files.ts'
import type { Terminal } from './command.ts'

/** Warns if others can read a file with a secret. `harm` says what they could do, after "can read FILE, and". */
export function reportExposure({ stderr }: Pick<Terminal, 'stderr'>, path: string, harm: string): void {
  const exposure = exposureOf(path)
  if (exposure !== undefined)
    stderr.write(`warning: ${exposure.readers} can read ${path}, and ${harm}. ${exposure.remedy}\n`)
}
