import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Architecture } from '../../../system/architectures.ts'
import { scratchDirectory } from '../../../system/disposable.ts'
import type { ExtensionName } from '../distributions/extensions.ts'
import { withHeartbeat } from '../progress.ts'
import { examineRoot } from '../provide-root.ts'
import { distributionOf, kernelsOf } from './boot-parts.ts'
import type { Violation } from './contract.ts'
import { warnOfBrokenModules } from './module-check.ts'

/** What `muster image check` finds. */
export interface RootCheck {
  readonly source: string
  /** Such as `debian 13`. */
  readonly distribution: string
  readonly kernels: readonly string[]
  readonly violations: readonly Violation[]
  /** Programs that a build adds from Debian. */
  readonly added: readonly string[]
}

/** Compares a root with the contract, without building an image. Throws as `openRoot` does. */
export async function checkRoot(
  source: string,
  say: (line: string) => void,
  signal?: AbortSignal,
  architecture: Architecture = 'x86_64',
  extensions: readonly ExtensionName[] = [],
): Promise<RootCheck> {
  using work = scratchDirectory(join(tmpdir(), 'muster-check-'))
  const { root, violations, missing } = await withHeartbeat('reading', say, () =>
    examineRoot(source, work.path, { architecture, extensions, say, signal }),
  )
  await warnOfBrokenModules(root, work.path, say)
  const { id, version } = distributionOf(root)
  return {
    source,
    distribution: `${id} ${version}`.trim(),
    kernels: kernelsOf(root).map(({ release }) => release),
    violations,
    added: missing.flatMap(({ programs }) => programs.split(' ')),
  }
}
