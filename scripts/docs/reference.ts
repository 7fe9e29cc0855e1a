// What docs/reference/cli.md and the manual pages have in common.
import type { Command } from '../../src/cli/command.ts'
import type { Section } from '../../src/cli/commands.ts'
import { callOf } from '../../src/cli/help.ts'
import type { ExitCode } from '../../src/errors/index.ts'

/** What each exit code means. */
export const exitCodes: Readonly<Record<ExitCode, string>> = {
  0: 'success',
  1: 'failure',
  2: 'usage error',
  3: 'pending, not ready, or timed out',
  4: 'invalid configuration',
}

/** The sections without the commands that only muster itself calls. */
export function visibleSections(sections: readonly Section[]): readonly Section[] {
  return sections.map(({ title, commands }) => ({
    title,
    commands: commands.filter(({ hidden }) => !hidden),
  }))
}

/** For example `muster lab exec [FLAGS] HOST -- COMMAND…`. */
export function usageOf(command: Command): string {
  const name = command.path.join(' ')
  return `muster ${name} [FLAGS]${callOf(command).slice(name.length)}`
}

/** Other names of a command, as they are typed. */
export function aliasesOf({ aliases = [] }: Command): readonly string[] {
  return aliases.map((path) => `muster ${path.join(' ')}`)
}
