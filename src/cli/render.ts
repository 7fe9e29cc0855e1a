import type { Resource } from '../api/resources.ts'
import type { TableView } from '../terminal/table.ts'
import type { Invocation, Terminal } from './command.ts'

/** Ways to print. `table` and `wide` are for people; `json` and `yaml` are the versioned contract. */
export type OutputFormat = 'table' | 'wide' | 'json' | 'yaml'

/** The format that `-o` asks for. */
export function formatOf(invocation: Invocation): OutputFormat {
  const format = invocation.flags.text('output')
  return format === 'wide' || format === 'json' || format === 'yaml' ? format : 'table'
}

/** Formats a resource as JSON or YAML, or else as the text that `human` returns. */
export type Formatter = (resource: Resource<string>, human: (view: TableView) => string) => string

/** Loads what a format needs, so that the formatter itself is synchronous. */
export async function formatterOf({ stdout }: Terminal, format: OutputFormat): Promise<Formatter> {
  if (format === 'json') return (resource) => `${JSON.stringify(resource, undefined, 2)}\n`
  if (format !== 'yaml') return (_, human) => human({ wide: format === 'wide', width: stdout.columns })
  const { stringify } = await import('yaml')
  // No anchors and no folded lines, so that `grep` and other tools can read it.
  return (resource) => stringify(resource, { aliasDuplicateObjects: false, lineWidth: 0 })
}

/** One resource in a format. */
export async function resourceText(
  terminal: Terminal,
  format: OutputFormat,
  resource: Resource<string>,
  human: (view: TableView) => string,
): Promise<string> {
  return (await formatterOf(terminal, format))(resource, human)
}

/** Prints a resource in a format. */
export async function printResource(
  terminal: Terminal,
  format: OutputFormat,
  resource: Resource<string>,
  human: (view: TableView) => string,
): Promise<void> {
  terminal.stdout.write(await resourceText(terminal, format, resource, human))
}
