import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { withHeartbeat } from '../progress.ts'
import { distributionOf, kernelsOf } from './boot-parts.ts'
import { checkContract, type Violation } from './contract.ts'
import { warnOfBrokenModules } from './module-check.ts'
import { openRoot } from './open-root.ts'
import { type Architecture, architectures } from '../../../system/architectures.ts'
import { scratchDirectory } from '../../../system/disposable.ts'

/** What `muster image check` finds. */
export interface RootCheck {
  readonly source: string
  /** Such as `debian 13`. */
  readonly distribution: string
  readonly kernels: readonly string[]
  readonly violations: readonly Violation[]
}

/** Compares a root with the contract, without building an image. Throws as `openRoot` does. */
export async function checkRoot(
  source: string,
  say: (line: string) => void,
  signal?: AbortSignal,
  architecture: Architecture = 'x86_64',
): Promise<RootCheck> {
  using work = scratchDirectory(join(tmpdir(), 'muster-check-'))
  const root = await withHeartbeat('reading', say, () =>
    openRoot(source, work.path, say, signal, architectures[architecture].name),
  )
  await warnOfBrokenModules(root, work.path, say)
  const { id, version } = distributionOf(root)
  const kernels = kernelsOf(root).map(({ release }) => release)
  return {
    source,
    distribution: `${id} ${version}`.trim(),
    kernels,
    violations: checkContract(root, architecture),
  }
}
