import { createReport } from './diagnostics.ts'
import type { ConfigSource } from './positions.ts'
import { locate, locatedAt } from './positions.ts'
import { tokenKeys } from './read.ts'

// The site file is the part of a configuration that all nodes share, and that a rollout replaces. All other files hold
// per-node settings.

/** Finds the site file: the first one that sets a token. Per-node files have none. */
export function siteFileOf<Source extends ConfigSource>(sources: readonly Source[]): Source | undefined {
  return sources.find((source) => {
    const root = locate(source, createReport(new Map()))
    return (
      root !== undefined &&
      tokenKeys.some((key) => {
        const at = locatedAt(root, key.split('.'))
        return at?.kind === 'scalar' && at.text !== ''
      })
    )
  })
}

/**
 * The canonical text that is compared and distributed: install media pad the file, and editors differ in how they end
 * it.
 */
export function siteText(text: string): string {
  return `${text.trimEnd()}\n`
}

/** The same sources with the site file's text replaced. If there is no such file, `added` is inserted. */
export function withSiteFile<Source extends ConfigSource>(
  sources: readonly Source[],
  added: Source,
): readonly Source[] {
  const isThere = sources.some(({ path }) => path === added.path)
  return isThere
    ? sources.map((source) => (source.path === added.path ? { ...source, ...added } : source))
    : [...sources, added].toSorted((a, b) => (a.path < b.path ? -1 : 1))
}
