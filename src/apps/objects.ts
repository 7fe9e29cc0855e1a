import { parseAllDocuments } from 'yaml'
import { fieldsOf, isObject, textOf } from '../core/model/json.ts'

export type Fields = Readonly<Record<string, unknown>>

export interface ObjectName {
  readonly apiVersion: string
  readonly kind: string
  readonly name: string
  /** Empty if it names none. */
  readonly namespace: string
}

/** A Kubernetes object, as Helm has rendered it or as the API has it. */
export interface Rendered extends ObjectName {
  readonly annotations: Fields
  readonly fields: Fields
  /** Its YAML document. It is the author's own text, unless muster has changed a field. */
  readonly text: string
}

/** Splits a stream of YAML where Kubernetes does, and changes no line. */
export function documentsIn(text: string): readonly string[] {
  return text
    .replaceAll('\r\n', '\n')
    .split(/(?<=^|\n)---[ \t]*(?:#[^\n]*)?(?:\n|$)/)
    .filter((each) => each.trim() !== '')
    .map((each) => (each.endsWith('\n') ? each : `${each}\n`))
}

/** The object in a document, the items of a list, or nothing for comments alone. */
export function objectsIn(value: unknown, text?: string): readonly Rendered[] {
  if (!isObject(value) || Object.keys(value).length === 0) return []
  return textOf(value['kind'])?.endsWith('List') && Array.isArray(value['items'])
    ? value['items'].flatMap((item) => objectsIn(item))
    : [objectOf(value, text)]
}

export function objectOf(fields: Fields, text: string = jsonOf(fields)): Rendered {
  const { name, namespace, annotations } = fieldsOf(fields['metadata'])
  return {
    apiVersion: textOf(fields['apiVersion']) ?? '',
    kind: textOf(fields['kind']) ?? '',
    name: textOf(name) ?? '',
    namespace: textOf(namespace) ?? '',
    annotations: fieldsOf(annotations),
    fields,
    text,
  }
}

/** JSON that is YAML too, which forbids some characters and takes others for line ends. */
export function jsonOf(value: unknown): string {
  const escaped = (char: string): string => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`
  return `${JSON.stringify(value).replaceAll(/[\u007F-\u009F\u2028\u2029\uFEFF\uFFFE\uFFFF]/g, escaped)}\n`
}

/** For plain YAML. What users write is read by Helm, whose parser differs in the corners: see `HelmProgram.read`. */
export function parseObjects(text: string): readonly Rendered[] {
  return parseAllDocuments(text, { version: '1.1', uniqueKeys: false }).flatMap((document) => {
    if (document.errors[0] !== undefined) throw document.errors[0]
    return objectsIn(document.toJS())
  })
}

export function yamlOf(objects: readonly Rendered[]): string {
  return objects.map(({ text }) => `---\n${text}`).join('')
}

export function titleOf({ kind, name }: Pick<ObjectName, 'kind' | 'name'>): string {
  return `${kind} ${name}`
}

/** The same in every version of an API. @param own the namespace of an object that names none */
export function idOf({ apiVersion, kind, name, namespace }: ObjectName, own: string): string {
  return [apiVersion.replace(/[^/]*$/, ''), kind, namespace || own, name].join(' ')
}

/** Those of `objects` that are not among `others`. */
export function without<Named extends ObjectName>(
  objects: readonly Named[],
  others: readonly ObjectName[],
  own: string,
): readonly Named[] {
  const ids = new Set(others.map((each) => idOf(each, own)))
  return objects.filter((each) => !ids.has(idOf(each, own)))
}

export function isCrd({ kind }: ObjectName): boolean {
  return kind === 'CustomResourceDefinition'
}

/** Whether its kind is not one of Kubernetes' own. */
export function isCustom({ apiVersion }: ObjectName): boolean {
  return (
    apiVersion.includes('.') &&
    !/^[\w.]*(?<!gateway\.networking|snapshot\.storage)\.k8s\.io\//.test(apiVersion)
  )
}

/** Such as `pre-install`. Empty for an object that is no hook. */
export function eventsOf({ annotations }: Rendered): readonly string[] {
  return (
    textOf(annotations['helm.sh/hook'])
      ?.toLowerCase()
      .match(/[^\s,]+/g) ?? []
  )
}

export function isHook(object: Rendered): boolean {
  return eventsOf(object).length > 0
}

export function isTest(object: Rendered): boolean {
  return isHook(object) && eventsOf(object).every((event) => event.startsWith('test'))
}

/** Every field of a value with its path, such as `spec.ports[0].port`. */
export function fieldsBelow(top: unknown): readonly (readonly [path: string, value: unknown])[] {
  const found: (readonly [string, unknown])[] = []
  const visit = (value: unknown, path: string): void => {
    found.push([path, value])
    if (Array.isArray(value)) for (const [at, item] of value.entries()) visit(item, `${path}[${at}]`)
    else if (isObject(value)) for (const key in value) visit(value[key], path === '' ? key : `${path}.${key}`)
  }
  visit(top, '')
  return found
}

/** A copy with these fields added to the map at a path. */
export function withFields(fields: Fields, [key, ...rest]: readonly string[], added: Fields): Fields {
  return {
    ...fields,
    ...(key === undefined ? added : { [key]: withFields(fieldsOf(fields[key]), rest, added) }),
  }
}

/** A live object without what only the API may write. */
export function writable({ fields }: Rendered): Rendered {
  const own = ['uid', 'resourceVersion', 'generation', 'creationTimestamp', 'managedFields']
  return objectOf(
    withFields(
      { ...fields, status: undefined },
      ['metadata'],
      Object.fromEntries(own.map((key) => [key, undefined])),
    ),
  )
}
