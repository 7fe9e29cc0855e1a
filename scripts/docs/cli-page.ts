import { flagsOf } from '../../src/cli/arguments.ts'
import { agentFlags, type Command, type Flag, hostFlag, outputFlag, rootFlag } from '../../src/cli/command.ts'
import { sections } from '../../src/cli/commands.ts'
import { describe, flagListsOf, spell } from '../../src/cli/help.ts'
import { signingFlags } from '../../src/cli/operator-key.ts'
import { aliasesOf, exitCodes, usageOf, visibleSections } from './reference.ts'

/** Flags that many commands share. The page describes them once, and each command only names those that it takes. */
const commonFlags: Readonly<Record<string, Flag>> = {
  ...signingFlags,
  host: hostFlag,
  ...outputFlag,
  ...agentFlags,
}
const common: ReadonlySet<Flag> = new Set([...Object.values(commonFlags), rootFlag.root])

/** docs/reference/cli.md, from the command registry. */
export function cliPage(): string {
  const visible = visibleSections(sections)
  const blocks = [
    '# Command reference',
    '<!-- Generated from src/cli/commands by `npm run docs`. -->',
    '`muster COMMAND --help` prints the same text. Data goes to stdout; progress and errors go to stderr.',
    visible.map(({ title, commands }) => `* **${title}:** ${commands.map(linkTo).join(', ')}`).join('\n'),
    '## Common flags',
    'Every command takes `-h` or `--help`. Each command below lists which of these flags it takes.',
    flagTable(Object.entries(commonFlags)),
    '## Exit codes',
    table(['code', 'meaning'], Object.entries(exitCodes)),
    '[errors.md](errors.md) lists every error code and what to do about it.',
    ...visible.flatMap(({ title, commands }) => [`## ${title}`, ...commands.flatMap(commandBlocks)]),
  ]
  return `${blocks.join('\n\n')}\n`
}

function commandBlocks(command: Command): readonly string[] {
  const tables = flagListsOf(command).flatMap(({ group, flags }) => {
    const own = flags.filter(([name, flag]) => name !== 'help' && !common.has(flag))
    return own.length === 0 ? [] : [group === undefined ? '' : `**${group}**`, flagTable(own)]
  })
  const shared = Object.entries(flagsOf(command))
    .filter(([, flag]) => common.has(flag))
    .map(([name]) => `--${name}`)
  return [
    `### muster ${command.path.join(' ')}`,
    `${prose(command.summary)}.`,
    `Usage: \`${usageOf(command)}\``,
    codeList('Alias', aliasesOf(command)),
    ['```sh', ...command.examples, '```'].join('\n'),
    prose(command.description ?? ''),
    ...tables,
    codeList('Common flags', shared),
  ].filter((block) => block !== '')
}

function linkTo({ path }: Command): string {
  return `[${path.join(' ')}](#muster-${path.join('-')})`
}

function codeList(label: string, items: readonly string[]): string {
  return items.length === 0 ? '' : `${label}: ${items.map((item) => `\`${item}\``).join(', ')}`
}

function flagTable(flags: readonly (readonly [string, Flag])[]): string {
  const rows = flags.map(([name, flag]) => [`\`${spell(name, flag).trim()}\``, prose(describe(flag))])
  return table(['flag', 'description'], rows)
}

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  return [titles, titles.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', String.raw`\|`)).join(' | ')} |`)
    .join('\n')
}

/** Help text as Markdown: escapes what would be markup outside code spans, and keeps indented lines preformatted. */
function prose(text: string): string {
  return text
    .replaceAll(/(?:^ {2,}.*(?:\n|$))+|`[^`]*`|[*<]/gm, (part) => {
      if (part.startsWith(' ')) return `\n\`\`\`\n${part.trimEnd()}\n\`\`\`\n\n`
      return part.length === 1 ? `\\${part}` : part
    })
    .replaceAll(/\n{3,}/g, '\n\n')
    .trim()
}
