import type { Resource, ResourceList } from '../api/resources.ts'
import { type Column, formatTable, type TableView } from '../terminal/table.ts'
import type { Invocation, Terminal } from './command.ts'

/** Ways to print. `table` and `wide` are for people; `json` and `yaml` are the versioned contract. */
export type OutputFormat = 'table' | 'wide' | 'json' | 'yaml'

/** The format that `-o` asks for. */
export function formatOf(invocation: Invocation): OutputFormat {
  const format = invocation.flags.text('output')
  return format === 'wide' || format === 'json' || format === 'yaml' ? format : 'table'
}

/** A resource as JSON or YAML, or else the text that `human` returns. */
export async function resourceText(
  { stdout }: Terminal,
  format: OutputFormat,
  resource: Resource<string>,
  human: (view: TableView) => string,
): Promise<string> {
  if (format === 'json') return `${JSON.stringify(resource, undefined, 2)}\n`
  if (format === 'yaml') return yamlText(resource)
  return human({ wide: format === 'wide', width: stdout.columns })
}

/** Prints a resource as `resourceText` has it. */
export async function printResource(
  terminal: Terminal,
  format: OutputFormat,
  resource: Resource<string>,
  human: (view: TableView) => string,
): Promise<void> {
  terminal.stdout.write(await resourceText(terminal, format, resource, human))
}

/** Prints a list as JSON or YAML, or else as a table with these columns. */
export function printList<Item>(
  terminal: Terminal,
  format: OutputFormat,
  list: ResourceList<string, Item>,
  columns: readonly Column<Item>[],
): Promise<void> {
  return printResource(terminal, format, list, (view) => formatTable(columns, list.items, view))
}

/** YAML without anchors and folded lines, so that `grep` and other tools read it. */
async function yamlText(value: object): Promise<string> {
  const { stringify } = await import('yaml')
  return stringify(value, { aliasDuplicateObjects: false, lineWidth: 0 })
}
