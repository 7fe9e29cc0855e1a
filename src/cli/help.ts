import { flagsOf } from './arguments.ts'
import type { Command, Flag, Positional } from './command.ts'
import type { Section } from './commands.ts'
import { folded } from '../terminal/table.ts'

/** Longest call that has its summary on the same line. */
const callColumns = 30

/** The overview: every command in one line, or those that begin with the words of `group`. */
export function overview(sections: readonly Section[], group: readonly string[] = []): string {
  const shown = sections
    .map(({ title, commands }) => ({
      title,
      commands: commands.filter(({ path }) => group.every((word, index) => path[index] === word)),
    }))
    .filter(({ commands }) => commands.length > 0)
  const intro =
    group.length > 0 ? '' : 'muster turns identical machines that share one token into one k3s cluster.\n\n'
  return `${intro}Usage: muster COMMAND [FLAGS]

${shown.map(({ title, commands }) => `${title}:\n${linesOf(commands)}`).join('\n')}
\`muster COMMAND --help\` explains a command, with examples.
\`--host admin@ADDRESS\` runs it for another machine, through ssh. Orders are signed here: no key leaves this computer.
Exit codes: 0 ok, 1 failed, 2 usage, 3 not ready or timed out, 4 invalid configuration.
`
}

/** The help for a terminal with so many columns: what is too long goes on below its beginning. */
export function fittedHelp(help: string, columns: number | undefined): string {
  if (columns === undefined) return help
  const fitted = help.split('\n').map((line) => {
    const [, lead = '', first = '', text = ''] = /^( *)(\S.*? {2,}|)(.*)$/.exec(line) ?? []
    const head = lead + first
    return head + folded(text, columns - head.length, 0).replaceAll('\n', `\n${' '.repeat(head.length)}`)
  })
  return fitted.join('\n')
}

function linesOf(commands: readonly Command[]): string {
  const lines = commands.map((command) => {
    const call = callOf(command)
    const gap = call.length > callColumns ? `\n${' '.repeat(callColumns + 4)}` : '  '
    return `  ${call.padEnd(callColumns)}${gap}${command.summary}\n`
  })
  return lines.join('')
}

/** The help of one command. */
export function commandHelp(command: Command): string {
  const flags = Object.entries(flagsOf(command)).map(
    ([name, flag]) => [spell(name, flag), describe(flag)] as const,
  )
  const width = Math.max(...flags.map(([spelling]) => spelling.length))
  const aliases = (command.aliases ?? []).map((path) => `muster ${path.join(' ')}`)
  return [
    `${command.summary}.`,
    ...(command.description === undefined ? [] : ['', command.description]),
    '',
    `Usage: muster ${[...command.path, '[FLAGS]', ...wordsOf(command)].join(' ')}`,
    ...(aliases.length === 0 ? [] : [`Also:  ${aliases.join(', ')}`]),
    '',
    'Flags:',
    ...flags.map(([spelling, summary]) => `  ${spelling.padEnd(width)}  ${summary}`),
    '',
    'Examples:',
    ...command.examples.map((example) => `  ${example}`),
    '',
  ].join('\n')
}

/** The words of a command with its arguments. */
export function callOf(command: Command): string {
  return [...command.path, ...wordsOf(command)].join(' ')
}

function wordsOf({ positionals = [] }: Command): readonly string[] {
  return positionals.map((each) => (each.program === true ? `-- ${placeholder(each)}` : placeholder(each)))
}

function placeholder(positional: Positional): string {
  const name = positional.choices?.join('|') ?? positional.name
  const repeated = positional.rest === true ? `${name}…` : name
  return positional.optional === true ? `[${repeated}]` : repeated
}

/** A flag as it is written, with the name of its value. */
export function spell(name: string, flag: Flag): string {
  const short = flag.short === undefined ? '    ' : `-${flag.short}, `
  return `${short}--${name}${flag.type === 'string' ? ` ${flag.value ?? 'TEXT'}` : ''}`
}

/** What a flag does, its choices and its default. */
export function describe(flag: Flag): string {
  const choices = flag.choices === undefined ? '' : `: ${flag.choices.join(', ')}`
  const fallback = flag.default === undefined ? '' : ` (default ${flag.default})`
  return `${flag.summary}${choices}${fallback}${flag.multiple === true ? '; may be repeated' : ''}`
}
