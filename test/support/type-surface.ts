// The exported types of a source tree as lines of text: one for each field, with its primitive type or each of its values.
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'

/** The parts of a syntax node that are read here. */
interface Syntax {
  readonly type: string
  readonly name?: string
  readonly value?: unknown
  readonly [child: string]: unknown
}

interface Declared {
  readonly file: string
  readonly node: Syntax
}

/** These lead into all of the agent and the core. Only their own members are promised. */
const shallow = new Set([
  'AgentConfig',
  'AgentOptions',
  'Effect',
  'Input',
  'NetworkEvent',
  'NodeInit',
  'NodeView',
])

/** The children through which a type gets its fields. */
const parts = ['body', 'members', 'extends', 'types', 'elementType', 'typeAnnotation']

const childrenOf = (node: Syntax | undefined, ...keys: readonly string[]): readonly Syntax[] =>
  keys.flatMap((key) => (node?.[key] as Syntax | Syntax[] | null | undefined) ?? [])

const textOf = ([node]: readonly Syntax[]): string => node?.name ?? String(node?.value)

/** A type that is not exported appears only through its fields, so it may be renamed or moved. */
export function typeSurfaceOf(index: string): readonly string[] {
  const modules = new Modules()
  const exported = modules.exportsOf(index)
  const names = new Map(exported.map(([name, { node }]) => [node, name]))

  function* linesOf({ file, node }: Declared, path: string, within: readonly Syntax[]): Generator<string> {
    const inner = (nodes: readonly Syntax[], to = path): readonly string[] =>
      nodes.flatMap((child) => [...linesOf({ file, node: child }, to, within)])
    const [, primitive] = /^TS(String|Number|Boolean)Keyword$/.exec(node.type) ?? []
    if (primitive !== undefined) yield `${path}: ${primitive.toLowerCase()}`
    else if (node.type === 'TSLiteralType') yield `${path} = ${textOf(childrenOf(node, 'literal'))}`
    else if (node['key'] !== undefined) {
      const key = childrenOf(node, 'key')
      if (key[0]?.type === 'PrivateIdentifier' || node['computed'] === true) return
      const field = `${path}.${textOf(key)}`
      yield field
      if (!shallow.has(path)) yield* inner(childrenOf(node, 'typeAnnotation'), field)
    } else if (node.type === 'TSTypeReference' || node.type === 'TSInterfaceHeritage') {
      const name = textOf(childrenOf(node, 'typeName', 'expression'))
      const given = childrenOf(childrenOf(node, 'typeArguments')[0], 'params')
      const found = modules.find(file, name)
      // Of a type that is cut down, the whole would promise too much.
      if (name === 'Pick') yield* inner(given.slice(1)).map((line) => line.replace(' = ', '.'))
      else if (!['Omit', 'Exclude', 'Extract'].includes(name)) yield* inner(given)
      if (found === undefined || within.includes(found.node)) return
      if (path.includes('.') && names.has(found.node)) yield `${path}: ${names.get(found.node)}`
      else yield* linesOf(found, path, [...within, found.node])
    } else yield* inner(childrenOf(node, ...parts), node.type === 'TSArrayType' ? `${path}[]` : path)
  }

  return exported.flatMap(([name, declared]) => [name, ...linesOf(declared, name, [declared.node])])
}

/** Finds the declarations of types, through imports and exports. */
class Modules {
  readonly #parsed = new Map<string, readonly Syntax[]>()

  exportsOf(file: string): readonly (readonly [string, Declared])[] {
    return this.#statementsOf(file).flatMap((statement) => {
      if (statement.type === 'ExportAllDeclaration') return this.exportsOf(sourceOf(file, statement))
      if (statement.type !== 'ExportNamedDeclaration') return []
      return childrenOf(statement, 'declaration', 'specifiers').flatMap((each) => {
        const name = textOf(childrenOf(each, 'id', 'exported'))
        const found = this.find(file, name)
        return found === undefined ? [] : [[name, found] as const]
      })
    })
  }

  find(file: string, name: string): Declared | undefined {
    for (const statement of this.#statementsOf(file)) {
      const [node = statement] = childrenOf(statement, 'declaration')
      const isType = /^(TSInterface|TSTypeAlias|Class)Declaration$/.test(node.type)
      if (isType && textOf(childrenOf(node, 'id')) === name) return { file, node }
      const named = childrenOf(statement, 'specifiers').find(
        (each) => textOf(childrenOf(each, 'exported', 'local')) === name,
      )
      if (named !== undefined && textOf(childrenOf(statement, 'source')).startsWith('.'))
        return this.find(sourceOf(file, statement), textOf(childrenOf(named, 'imported', 'local')))
    }
    return undefined
  }

  #statementsOf(file: string): readonly Syntax[] {
    const statements =
      this.#parsed.get(file) ??
      (parseAst(readFileSync(file, 'utf8'), { lang: 'ts' }).body as unknown as readonly Syntax[])
    this.#parsed.set(file, statements)
    return statements
  }
}

function sourceOf(file: string, statement: Syntax): string {
  return join(dirname(file), textOf(childrenOf(statement, 'source')))
}
