import { type Document, isMap, isSeq, parseAllDocuments, visit, type YAMLMap } from 'yaml'
import { fieldsOf, itemsOf, textOf } from '../core/model/json.ts'
import { orElse } from '../core/model/or-else.ts'
import { qualified } from './image-names.ts'

/** A Kubernetes object as Helm has rendered it. */
export interface Rendered {
  readonly apiVersion: string
  readonly kind: string
  readonly name: string
  /** Empty if it names none. */
  readonly namespace: string
  readonly annotations: Readonly<Record<string, unknown>>
  /** Every scalar is a string here. */
  readonly fields: Readonly<Record<string, unknown>>
  readonly document: Document
}

/** Throws if the text is not YAML. Scalars keep their spelling, since Kubernetes reads `0755` and `on` as YAML 1.1 does. */
export function parseObjects(text: string): readonly Rendered[] {
  const documents = parseAllDocuments(text, {
    schema: 'failsafe',
    customTags: ['null'],
    merge: true,
    uniqueKeys: false,
    logLevel: 'error',
  })
  return documents.flatMap((document: Document) => objectsIn(document))
}

function objectsIn(document: Document): readonly Rendered[] {
  const [error] = document.errors
  if (error !== undefined) throw new Error(error.message.split('\n')[0]!.replace(/:$/, ''))
  if (!isMap(document.contents)) return []
  const fields = fieldsOf(document.toJS({ maxAliasCount: 10_000 }))
  const { name, namespace, annotations } = fieldsOf(fields['metadata'])
  const [kind, items] = [textOf(fields['kind']) ?? '', document.get('items')]
  if (kind.endsWith('List') && isSeq(items))
    return items.items.flatMap((item) => objectsIn(Object.assign(document.clone(), { contents: item })))
  return [
    {
      apiVersion: textOf(fields['apiVersion']) ?? '',
      kind,
      name: textOf(name) ?? '',
      namespace: textOf(namespace) ?? '',
      annotations: fieldsOf(annotations),
      fields,
      document,
    },
  ]
}

export function yamlOf(objects: readonly Rendered[]): string {
  return objects
    .map(({ document }) => `---\n${document.toString({ lineWidth: 0, directives: false })}`)
    .join('')
}

export function titleOf({ kind, name }: Pick<Rendered, 'kind' | 'name'>): string {
  return `${kind} ${name}`
}

export function isCrd({ kind }: Rendered): boolean {
  return kind === 'CustomResourceDefinition'
}

export function isHook({ annotations }: Rendered): boolean {
  return 'helm.sh/hook' in annotations
}

export function isTest({ annotations }: Rendered): boolean {
  return /^test(-success|-failure)?$/.test(textOf(annotations['helm.sh/hook']) ?? '')
}

/** The containers of an object, at any depth: custom resources have pod templates too. */
export function containersOf(
  object: Rendered,
): readonly { readonly node: YAMLMap; readonly image: string }[] {
  const { document } = object
  const found: { node: YAMLMap; image: string }[] = []
  if (isCrd(object)) return found
  visit(document, {
    Pair(_, { key, value }) {
      if (!['containers', 'initContainers'].includes(String(key)) || !isSeq(value)) return
      for (const node of value.items.filter((item) => isMap(item))) {
        const image = textOf(fieldsOf(node.toJS(document))['image'])
        if (image !== undefined) found.push({ node, image })
      }
    },
  })
  return found
}

/** Every field of a value with its path, such as `spec.ports[0].port`. */
export function* fieldsBelow(value: unknown, path = ''): Generator<readonly [path: string, value: unknown]> {
  yield [path, value]
  for (const [at, item] of itemsOf(value).entries()) yield* fieldsBelow(item, `${path}[${at}]`)
  for (const [key, item] of Object.entries(fieldsOf(value)))
    yield* fieldsBelow(item, path === '' ? key : `${path}.${key}`)
}

/** What looks like an image anywhere: Kubernetes operators name some in arguments, variables and custom resources. */
export function likelyImages(object: Rendered): readonly string[] {
  if (isCrd(object) || object.kind === 'Secret') return []
  return [...fieldsBelow(object.fields)].flatMap(([path, value]) => {
    const shape = /image(name)?$/i.test(path)
      ? /^(\S+:\S+)$/
      : /(?:^|=)([\w-]+(?:\.[\w-]+)+(?::\d+)?\/[\w./-]+[:@][\w.:@-]+)$/
    const image = shape.exec(textOf(value) ?? '')?.[1]
    return image === undefined ? [] : orElse(() => [qualified(image)], [])
  })
}

/** The Secrets without which the object's pods cannot start. */
export function requiredSecrets(object: Rendered): readonly string[] {
  if (containersOf(object).length === 0) return []
  return [...fieldsBelow(object.fields)].flatMap(([path, value]) => {
    const { name, secretName, optional } = fieldsOf(value)
    if (!/(\.secretKeyRef|\]\.secretRef|\]\.secret)$/.test(path) || optional === 'true') return []
    return textOf(name ?? secretName) ?? []
  })
}
