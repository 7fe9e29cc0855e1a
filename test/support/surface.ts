// What scripts and programs can depend on, as lines of text. It reads the tree that it is given, so that it can record a
// release: `git archive RELEASE src package.json`, a link to node_modules, and `surfaceOf` on that directory.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Command, Flag } from '../../src/cli/command.ts'
import type { JsonSchema } from '../../src/config/json-schema.ts'
import type * as Library from '../../src/index.ts'

/** Commands with their flags, configuration keys, API routes, error codes and library exports, sorted. */
export async function surfaceOf(top: string): Promise<readonly string[]> {
  const { commands } = (await import(join(top, 'src/cli/commands.ts'))) as { commands: readonly Command[] }
  const { flagsOf } = (await import(join(top, 'src/cli/arguments.ts'))) as {
    flagsOf: (command: Command) => Readonly<Record<string, Flag>>
  }
  const library = (await import(join(top, 'src/index.ts'))) as typeof Library
  const read = (path: string): string => readFileSync(join(top, path), 'utf8')
  const server = readdirSync(join(top, 'src/agent/api')).map((name) => read(`src/agent/api/${name}`))
  const exported = [...read('src/index.ts').matchAll(/^export (?:type )?\{([^}]*)\}/gm)]
  const lines = [
    ...commands.flatMap((command) =>
      [command.path, ...(command.aliases ?? [])].flatMap((path) =>
        flagLines(flagsOf(command)).map((flag) => `command ${path.join(' ')} ${flag}`),
      ),
    ),
    ...keysOf(library.configSchema(), '').map((key) => `key ${key}`),
    ...(server.join().match(/\/v1\/[a-z/-]*[a-z]/g) ?? []).map((path) => `route ${path}`),
    ...Object.keys(library.errorCatalogue).map((code) => `error ${code}`),
    ...exported.flatMap(([, names = '']) => names.match(/\w+/g) ?? []).map((name) => `export ${name}`),
  ]
  return [...new Set(lines)].toSorted()
}

function flagLines(flags: Readonly<Record<string, Flag>>): readonly string[] {
  return Object.entries(flags).flatMap(([name, { type, short, choices = [] }]) => [
    `--${name} (${type})`,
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
