import type { Command } from '../../src/cli/command.ts'
import type { Section } from '../../src/cli/commands.ts'
import { callOf, describe, flagListsOf, spell } from '../../src/cli/help.ts'
import { aliasesOf, exitCodes, usageOf, visibleSections } from '../docs/reference.ts'

/** Manual pages, by name without the section: `muster` lists the commands, and each has a page such as `muster-spec-set`. */
export function manualPages(sections: readonly Section[], version: string): ReadonlyMap<string, string> {
  const commands = sections.flatMap((section) => section.commands)
  return new Map([
    ['muster', overviewPage(sections, version)],
    ...commands.flatMap((command) =>
      [command.path, ...(command.aliases ?? [])].map(
        (path) => [nameOf({ ...command, path }), commandPage(command, version)] as const,
      ),
    ),
  ])
}

function overviewPage(sections: readonly Section[], version: string): string {
  const lists = visibleSections(sections).flatMap(({ title, commands }) => [
    `.SS ${escaped(title)}`,
    ...commands.flatMap((command) => entry(`muster ${callOf(command)}`, command.summary)),
  ])
  return page('muster', 'turn machines that share one token into one k3s cluster', version, [
    '.SH SYNOPSIS',
    `.B muster\n.I COMMAND\n${escaped('[FLAGS]')}`,
    '.SH COMMANDS',
    'Each command has its own page, such as',
    '.BR muster\\-status (1).',
    ...lists,
    '.SH FILES',
    ...entry('/etc/muster/*.yaml', 'The configuration of the agent.'),
    ...entry('/usr/share/doc/muster', 'The manual. Start at README.md.'),
    '.SH EXIT STATUS',
    ...Object.entries(exitCodes).flatMap(([code, meaning]) => entry(code, meaning)),
  ])
}

function commandPage(command: Command, version: string): string {
  const aliases = aliasesOf(command).join(', ')
  return page(nameOf(command), command.summary, version, [
    '.SH SYNOPSIS',
    `.B ${escaped(usageOf(command))}`,
    ...(aliases === '' ? [] : ['.PP', escaped(`Alias: ${aliases}`)]),
    '.SH EXAMPLES',
    '.nf',
    ...command.examples.map((example) => escaped(example)),
    '.fi',
    ...(command.description === undefined ? [] : ['.SH DESCRIPTION', escaped(command.description)]),
    '.SH OPTIONS',
    ...flagListsOf(command).flatMap(({ group, flags }) => [
      ...(group === undefined ? [] : [`.SS ${escaped(group)}`]),
      ...flags.flatMap(([name, flag]) => entry(spell(name, flag).trim(), describe(flag))),
    ]),
    '.SH SEE ALSO',
    '.BR muster (1)',
  ])
}

function nameOf({ path }: Command): string {
  return ['muster', ...path].join('-')
}

function page(name: string, summary: string, version: string, lines: readonly string[]): string {
  const head = `.TH ${escaped(name.toUpperCase())} 1 "" "muster ${escaped(version)}"`
  return [head, '.SH NAME', `${escaped(name)} \\- ${escaped(summary)}`, ...lines, ''].join('\n')
}

function entry(term: string, text: string): readonly string[] {
  return ['.TP', `.B ${escaped(term)}`, escaped(text)]
}

/** Text as roff prints it: it reads ASCII alone, and a line that begins with a dot or a quote would be a request. */
function escaped(text: string): string {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll(/^(?=[.'])/gm, '\\&')
    .replaceAll(
      /[^\0-\u007F]/gu,
      (letter) => `\\[u${letter.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0')}]`,
    )
}
