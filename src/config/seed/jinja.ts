import { Environment, Interpreter, parse, tokenize } from '@huggingface/jinja'
import { isObject } from '../../core/model/json.ts'
import { textsIn } from './volume.ts'

// cloud-init's templates, with the part of its instance data that a volume alone can tell.

type Fields = Readonly<Record<string, unknown>>

/** As far as the library's syntax tree is read here. */
interface Syntax {
  readonly type: string
  readonly value?: unknown
  readonly object?: Syntax
  readonly property?: Syntax
  readonly filter?: Syntax & { readonly callee?: Syntax }
  readonly test?: Syntax
}

interface Value {
  readonly type: string
  readonly value: unknown
}

/** The library's own declarations do not resolve under Node's rules for modules. */
const LenientInterpreter = Interpreter as new (environment: unknown) => {
  evaluate(node: Syntax | undefined, environment: unknown): Value
  run(program: unknown): Value
}

/** Where cloud-init would put a placeholder into the file, or decide by a value that muster lacks, this one throws. */
class StrictInterpreter extends LenientInterpreter {
  #guards = 0

  override evaluate(node: Syntax | undefined, environment: unknown): Value {
    const asked = (
      node?.filter?.callee ??
      node?.filter ??
      (node?.type === 'TestExpression' ? node.test : undefined)
    )?.value
    const guard = Number(/^(default|d|defined|undefined)$/.test(String(asked ?? '')))
    this.#guards += guard
    const result = super.evaluate(node, environment)
    this.#guards -= guard
    if (
      this.#guards === 0 &&
      result.type === 'UndefinedValue' &&
      /^(Identifier|MemberExpression)$/.test(node?.type ?? '')
    )
      throw new Error(`\`${nameOf(node!)}\` is not defined`)
    return result
  }
}

function nameOf({ object, property, value }: Syntax): string {
  return object && property ? `${nameOf(object)}.${nameOf(property)}` : String(value ?? '…')
}

/** Renders the text after the line `## template: jinja`. Throws if it cannot. */
export function renderJinja(template: string, metaData: Fields, isDrive: boolean): string {
  const constants = { true: true, True: true, false: false, False: false, none: null, None: null }
  const range = (first: number, end?: number, step = 1): number[] =>
    end === undefined
      ? range(0, first)
      : Array.from({ length: Math.ceil((end - first) / step) }, (_, at) => first + at * step)
  // The library lacks `raw`, so each such block becomes a variable.
  const rawBlocks: string[] = []
  const source = template.replaceAll(
    /\{%(-?)\s*raw\s*(?:-%\}\s*|%\})([^]*?)(?:\s*\{%-|\{%)\s*endraw\s*(?:-%\}\s*|%\}\n?)/g,
    (_, trim: string, text: string) => `{{${trim} _raw[${rawBlocks.push(text) - 1}] }}`,
  )
  const environment = new Environment()
  environment.set('_raw', rawBlocks)
  for (const [name, value] of Object.entries({ ...constants, range, ...instanceData(metaData, isDrive) }))
    environment.set(name, value)
  return String(new StrictInterpreter(environment).run(parse(tokenize(source, { trim_blocks: true }))).value)
}

function instanceData(given: Fields, isDrive: boolean): Fields {
  const metaData = isDrive
    ? { ...given, 'local-hostname': given['hostname'], 'instance-id': given['uuid'] }
    : given
  const name = metaData['local-hostname']
  const v1 = withAliases({
    'instance-id': metaData['instance-id'],
    'local-hostname': typeof name === 'string' ? name.replace(/\..*/, '') : undefined,
    'availability-zone': metaData['availability-zone'] ?? metaData['availability_zone'],
    region: metaData['region'],
    platform: isDrive ? 'configdrive' : 'nocloud',
    public_ssh_keys: textsIn(metaData['public-keys'] ?? metaData['public_keys']),
  })
  return { ...v1, v1, ds: { meta_data: withAliases(metaData) } }
}

/** A hyphen or a dot would be an operator, so each key also has a spelling with underscores. */
function withAliases(fields: Fields): Fields {
  return Object.fromEntries(
    Object.entries(fields)
      .filter(([, value]) => value !== undefined)
      .flatMap(([key, value]) =>
        [key, key.replaceAll(/[-.]/g, '_')].map((name) => [
          name,
          isObject(value) ? withAliases(value) : value,
        ]),
      ),
  )
}
