import { z } from 'zod'
import { rootSchema } from './schema/root.ts'

/** The part of JSON Schema that this project writes and reads. */
export interface JsonSchema {
  readonly $id?: string
  readonly type?: string
  readonly description?: string
  readonly default?: unknown
  readonly examples?: readonly unknown[]
  readonly enum?: readonly unknown[]
  readonly const?: unknown
  readonly minimum?: number
  readonly maximum?: number
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly items?: JsonSchema
  readonly additionalProperties?: JsonSchema | boolean
  readonly anyOf?: readonly JsonSchema[]
}

/** Increase this when a file that was valid can become invalid. */
const schemaVersion = 1

let cached: JsonSchema | undefined

/** JSON Schema (2020-12) of a configuration file, for editors and other tools. It is cached: do not change it. */
export function configSchema(): JsonSchema {
  cached ??= {
    $id: `urn:muster:config:v${schemaVersion}`,
    title: 'muster configuration',
    ...z.toJSONSchema(rootSchema, { io: 'input' }),
  } as JsonSchema
  return cached
}

/** The schema at a path, or undefined where none is known. */
export function schemaAt(
  path: readonly PropertyKey[],
  root: JsonSchema = configSchema(),
): JsonSchema | undefined {
  let current: JsonSchema | undefined = root
  for (const step of path) {
    if (current === undefined) return undefined
    const forms: readonly JsonSchema[] = [current, ...(current.anyOf ?? [])]
    current = forms.map((form) => below(form, step)).find((each) => each !== undefined)
  }
  return current
}

function below(
  { properties, items, additionalProperties }: JsonSchema,
  step: PropertyKey,
): JsonSchema | undefined {
  const named = properties?.[String(step)] ?? (typeof step === 'number' ? items : undefined)
  return named ?? (typeof additionalProperties === 'object' ? additionalProperties : undefined)
}

/** All keys that the schema names, dotted, with their schemas and in its order. */
export function declaredKeys(
  schema: JsonSchema = configSchema(),
  prefix = '',
): readonly { readonly key: string; readonly schema: JsonSchema }[] {
  return Object.entries(schema.properties ?? {}).flatMap(([name, child]) => {
    const key = prefix === '' ? name : `${prefix}.${name}`
    return [{ key, schema: child }, ...declaredKeys(child, key)]
  })
}
