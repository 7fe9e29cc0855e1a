import type { AppItem } from './app-resources.ts'

/** Which versions a site runs, such as `shop 2.4 (2.5: upgrading), till 1.0`. Empty without applications. */
export function appsText(items: readonly AppItem[]): string {
  return items
    .filter(({ step }) => step !== 'removed')
    .map(({ name, step, running, wanted }) =>
      [name, running?.version, step !== 'running' && `(${wanted?.version ?? 'removal'}: ${step})`]
        .filter(Boolean)
        .join(' '),
    )
    .join(', ')
}
