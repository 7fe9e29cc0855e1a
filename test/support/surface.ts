// What scripts and programs can depend on, as lines of text. It reads the tree that it is given, so that it can record a
// release: `git archive RELEASE src docs package.json`, a link to node_modules, and `surfaceOf` on that directory.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Command, Flag } from '../../src/cli/command.ts'
import type { JsonSchema } from '../../src/config/json-schema.ts'
import type * as Library from '../../src/index.ts'
import { typeSurfaceOf } from './type-surface.ts'

/**
 * Commands with their flags, configuration keys, API routes, error codes, exports, types, metrics, events and conditions,
 * each as `SUBJECT: NAME`. The name `.` stands for the subject itself.
 */
export async function surfaceOf(top: string): Promise<readonly string[]> {
  const { commands } = (await import(join(top, 'src/cli/commands.ts'))) as { commands: readonly Command[] }
  const { flagsOf } = (await import(join(top, 'src/cli/arguments.ts'))) as {
    flagsOf: (command: Command) => Readonly<Record<string, Flag>>
  }
  const library = (await import(join(top, 'src/index.ts'))) as typeof Library
  const read = (path: string): string => readFileSync(join(top, path), 'utf8')
  const exported = [...read('src/index.ts').matchAll(/^export (?:type )?\{([^}]*)\}/gm)]
  const lines = [
    ...commands.flatMap((command) =>
      [command.path, ...(command.aliases ?? [])].flatMap((path) =>
        flagLines(flagsOf(command)).map((flag) => `command ${path.join(' ')}: ${flag}`),
      ),
    ),
    ...keysOf(library.configSchema(), '').map((key) => `key ${/^\w+(\.\w+(?=\.))?/.exec(key)?.[0]}: ${key}`),
    ...(read('src/api/routes.ts').match(/\/v1\/[a-z/-]*[a-z]/g) ?? []).map((path) => `route: ${path}`),
    ...Object.keys(library.errorCatalogue).map((code) => `error ${code.split('_')[1]}: ${code}`),
    ...exported.flatMap(([, names = '']) => names.match(/\w+/g) ?? []).map((name) => `export: ${name}`),
    ...typeSurfaceOf(join(top, 'src/index.ts')).map((line) =>
      line.replaceAll(' ', '').replace(/^(\w+)(.*)/, (_, name, rest) => `type ${name}: ${rest || '.'}`),
    ),
    // These pages are generated from the catalogues.
    ...rowsOf(read('docs/reference/metrics.md').split('## Alerts')[0]).flatMap(([name, type, labels]) =>
      [`(${type})`, ...namesIn(labels)].map((part) => `metric ${namesIn(name).join()}: ${part}`),
    ),
    ...rowsOf(read('docs/reference/events.md')).flatMap((cells) =>
      ['.', ...namesIn(cells[3])].map((field) => `event ${namesIn(cells[0]).join()}: ${field}`),
    ),
    ...read('docs/reference/conditions.md')
      .split('\n## ')
      .slice(1)
      .flatMap((section) =>
        rowsOf(section)
          .flatMap(([, reasons]) => namesIn(reasons))
          .map((reason) => `condition ${section.split('\n')[0]}: ${reason}`),
      ),
  ]
  return [...new Set(lines)].toSorted()
}

/** The cells of each table row that names something. */
function rowsOf(page = ''): readonly (readonly string[])[] {
  return (page.match(/^\|.*`.*/gm) ?? []).map((row) => row.slice(2).split(' | '))
}

function namesIn(cell = ''): readonly string[] {
  return cell.match(/(?<=`)[\w.-]+(?=`)/g) ?? []
}

function flagLines(flags: Readonly<Record<string, Flag>>): readonly string[] {
  return Object.entries(flags).flatMap(([name, { type, short, choices = [] }]) => [
    `--${name}${type === 'string' ? '=' : ''}`,
    ...(short === undefined ? [] : [`-${short}`]),
    ...choices.map((choice) => `--${name}=${choice}`),
  ])
}

function keysOf(schema: JsonSchema, prefix: string): readonly string[] {
  const { properties = {}, items, anyOf = [] } = schema
  return [
    ...Object.entries(properties).flatMap(([key, inner]) => [
      prefix + key,
      ...keysOf(inner, `${prefix}${key}.`),
    ]),
    ...[...anyOf, ...(items === undefined ? [] : [items])].flatMap((inner) => keysOf(inner, prefix)),
  ]
}
