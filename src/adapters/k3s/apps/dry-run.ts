import { manualEditsIn } from '../../../apps/diff.ts'
import { type Fields, isHook, objectOf, type Rendered, withFields } from '../../../apps/objects.ts'
import { fieldsOf, itemsOf, textOf } from '../../../core/model/json.ts'
import type { KubeAnswer, KubeRequest } from '../kube-api.ts'
import { type AdminApi, messageIn, writeMs } from './admin-api.ts'

/** Stands in for a namespace that does not exist yet, and for that of a hook, which is made again. */
const emptyNamespace = 'kube-public'

/** What the API says to an object, without storing it. */
export interface Trial {
  readonly object: Rendered
  readonly live: Rendered | undefined
  /**
   * - `client-side`: only a client-side apply takes it, as kubectl's does.
   * - `lenient`: it has fields that the API would drop, which Helm 3 allowed.
   * - `immutable`: it is valid, but the live object cannot become it.
   * - `unknown`: the answer may depend on other objects of the change.
   */
  readonly verdict:
    | 'accepted'
    | 'client-side'
    | 'lenient'
    | 'immutable'
    | 'invalid'
    | 'unknown-kind'
    | 'unknown'
    | 'outage'
  /** What a server-side apply would store. */
  readonly result?: Rendered
  readonly message?: string
  /** Edits with kubectl that would stay, and make the object invalid. */
  readonly clashingEdits?: readonly string[]
}

export interface Sender {
  readonly namespace: string
  /** The Helm release. Without one, muster applies the object itself. */
  readonly part?: string
}

export function isOwnedBy({ annotations }: Rendered, { namespace, part }: Sender): boolean {
  return (
    annotations['meta.helm.sh/release-name'] === part &&
    annotations['meta.helm.sh/release-namespace'] === namespace
  )
}

export async function dryRun(api: AdminApi, object: Rendered, sender: Sender): Promise<Trial> {
  const own = await api.pathOf(object, sender.namespace)
  if (own === undefined)
    return { object, live: undefined, verdict: isHook(object) ? 'unknown' : 'unknown-kind' }
  const isNamespaced = /\/namespaces\/[^/]+\/[^/]+\/[^/]*$/.test(own)
  const isNew = isHook(object) || (isNamespaced && !(await api.findOnce(namespaceIn(own))))
  const found = object.name === '' || isNew ? undefined : await api.find<Fields>({ path: own })
  const live = found && objectOf(found)
  if (object.name === '' || (isHook(object) && !isNamespaced)) return { object, live, verdict: 'unknown' }
  const elsewhere = own.replace(/\/namespaces\/[^/]+\//, `/namespaces/${emptyNamespace}/`)
  const body = bodyOf(object, sender)
  const send = (path: string, query: string, request: Omit<KubeRequest, 'path'>): Promise<KubeAnswer> =>
    api.ask({ path: `${path}?dryRun=All&${query}`, body, timeoutMs: writeMs, ...request })
  const apply = (path: string): Promise<KubeAnswer> =>
    send(path, `force=true&fieldManager=${sender.part ? 'helm' : 'muster'}`, {
      method: 'PATCH',
      patch: 'apply-patch+yaml',
    })
  const path = isNew ? elsewhere : own
  const applied = await apply(path)
  // A server-side apply reads its JSON as YAML, which refuses or changes these characters.
  const isGarbled = /[\u007F-\u009F\uFFFE\uFFFF]/.test(JSON.stringify(body))
  if (applied.status < 300 && !isGarbled)
    return { object, live, verdict: 'accepted', result: objectOf(fieldsOf(applied.body)) }

  const create = (at: string, query: string): Promise<KubeAnswer> =>
    send(at.replace(/\/[^/]+$/, ''), query, { method: 'POST' })
  const resourceVersion = fieldsOf(found?.['metadata'])['resourceVersion']
  const whole = (query: string): Promise<KubeAnswer> =>
    live
      ? send(path, query, { method: 'PUT', body: withFields(body, ['metadata'], { resourceVersion }) })
      : create(path, query)
  const strict = await whole('fieldValidation=Strict')
  // A server-side apply answers 500 to a field that its schema lacks.
  const telling = applied.status >= 500 ? strict : applied
  const verdictOf = async (): Promise<Trial['verdict']> => {
    if (strict.status < 300) return 'client-side'
    if (telling.status >= 500 || telling.status === 429) return 'outage'
    if (![400, 413, 422].includes(telling.status)) return 'unknown'
    // A policy may treat the namespace that stands in differently. The API's own validation names fields.
    const namesField = itemsOf(fieldsOf(fieldsOf(telling.body)['details'])['causes']).some(
      (each) => 'field' in fieldsOf(each),
    )
    if (isNamespaced && path === elsewhere && applied.status < 500 && !namesField) return 'unknown'
    // 409: it has passed the validation, but its name is taken.
    const passes = async (query: string): Promise<boolean> =>
      [201, 409].includes((await create(elsewhere, query)).status)
    if (live && applied.status < 500 && (await passes('fieldValidation=Strict'))) return 'immutable'
    return strict.status === 400 && (await passes('fieldValidation=Ignore')) ? 'lenient' : 'invalid'
  }
  const verdict = await verdictOf()
  const clashingEdits = verdict === 'client-side' && live ? editsBehind(applied, live) : []
  return {
    object,
    live,
    verdict,
    message: messageIn(telling),
    ...(clashingEdits.length > 0 && { clashingEdits }),
  }
}

/** The manual edits beside the fields that the API has refused. A client-side apply would keep them too. */
function editsBehind({ body }: KubeAnswer, live: Rendered): readonly string[] {
  const plain = (path: string): string => `${path.replaceAll(/\[[^\]]*\]/g, '')}.`
  const places = itemsOf(fieldsOf(fieldsOf(body)['details'])['causes']).flatMap(
    (cause) => plain(textOf(fieldsOf(cause)['field']) ?? '').match(/^.+\..+\.(?=[^.]+\.$)/) ?? [],
  )
  return manualEditsIn(live).filter((edit) => places.some((place) => plain(edit).startsWith(place)))
}

function namespaceIn(path: string): string {
  return `/api/v1${/\/namespaces\/[^/]+/.exec(path)?.[0]}`
}

/** As Helm sends it. The path names the namespace. */
function bodyOf({ fields }: Rendered, { namespace, part }: Sender): Fields {
  const plain = withFields(fields, ['metadata'], { namespace: undefined })
  if (part === undefined) return plain
  const annotations = { 'meta.helm.sh/release-name': part, 'meta.helm.sh/release-namespace': namespace }
  const labelled = withFields(plain, ['metadata', 'labels'], { 'app.kubernetes.io/managed-by': 'Helm' })
  return withFields(labelled, ['metadata', 'annotations'], annotations)
}
