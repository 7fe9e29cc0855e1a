import type { Question, User } from './access.ts'
import { admit, authorize } from './access.ts'
import { type DeleteOptions, evict } from './eviction.ts'
import type { KubeObject, Objects, Place, Resource } from './objects.ts'
import { ApiError, kinds } from './objects.ts'
import { deletePod } from './pods.ts'

export interface ApiRequest {
  readonly user: User
  readonly method: string
  readonly url: URL
  readonly contentType: string
  readonly body: string
}

type Reply = readonly [status: number, body: object]

const path =
  /^\/apis?\/((?:[a-z0-9.]+\/)?v1)(?:\/namespaces\/([^/]+))?\/([a-z]+)(?:\/([^/]+))?(?:\/([a-z]+))?$/
const verbs: Readonly<Record<string, Question['verb']>> = { POST: 'create', PATCH: 'patch', DELETE: 'delete' }

/** Answers a request to the API of Kubernetes, or throws an `ApiError`. */
export async function serveApi(objects: Objects, request: ApiRequest): Promise<Reply> {
  const question = questionOf(request)
  if (!(await isGranted(objects, question))) authorize(question)
  const { verb, resource, namespace, name, subresource } = question
  if (verb === 'list') return [200, await list(objects, question, request.url.searchParams)]
  if (name === undefined) {
    if (verb !== 'create') throw notAllowed()
    return [201, await create(objects, question, parse(request.body) as KubeObject)]
  }
  const place: Place = { resource, namespace, name }
  if (verb === 'patch') return [200, await patch(objects, question, place, request)]
  const old = await objects.get(place)
  if (verb === 'get') return [200, old]
  admit(question, old, undefined)
  if (verb === 'delete') return [200, await remove(objects, place, old, request.body)]
  if (subresource !== 'eviction') throw notFound()
  return [201, await evict(objects, old, parse(request.body) as { readonly deleteOptions?: DeleteOptions })]
}

interface Grant extends KubeObject {
  readonly roleRef?: { readonly name: string }
  readonly subjects?: readonly { readonly name: string }[]
  readonly rules?: readonly Record<'resources' | 'resourceNames' | 'verbs', readonly string[] | undefined>[]
}

/** Whether a Role lets all nodes read this ConfigMap. */
async function isGranted(
  objects: Objects,
  { user, verb, resource, namespace, name = '' }: Question,
): Promise<boolean> {
  if (user.role !== 'kubelet' || resource !== 'configmaps') return false
  const bindings: readonly Grant[] = await objects.list('rolebindings', namespace)
  const roles: readonly Grant[] = await objects.list('roles', namespace)
  const bound = bindings.flatMap(({ subjects, roleRef }) =>
    subjects?.some((one) => one.name === 'system:nodes') ? (roleRef?.name ?? []) : [],
  )
  return roles
    .flatMap(({ metadata, rules = [] }) => (bound.includes(metadata.name) ? rules : []))
    .some(
      (rule) =>
        rule.resources?.includes(resource) &&
        rule.verbs?.includes(verb) &&
        rule.resourceNames?.includes(name),
    )
}

function questionOf({ user, method, url }: ApiRequest): Question {
  const [, apiVersion, namespace, resource = '', name, subresource] = path.exec(url.pathname) ?? []
  if (!isResource(resource) || kinds[resource].apiVersion !== apiVersion) throw notFound()
  const reads = name === undefined ? 'list' : 'get'
  const verb = method === 'GET' ? reads : verbs[method]
  if (verb === undefined) throw notAllowed()
  const selector = new URLSearchParams(url.searchParams.get('fieldSelector')?.replaceAll(',', '&'))
  const nodeName = selector.get('spec.nodeName') ?? undefined
  return { user, verb, resource, namespace, name, subresource, nodeName }
}

function notFound(): ApiError {
  return new ApiError(404, 'NotFound', 'the server could not find the requested resource')
}

function notAllowed(): ApiError {
  return new ApiError(
    405,
    'MethodNotAllowed',
    'the server does not allow this method on the requested resource',
  )
}

async function list(objects: Objects, question: Question, query: URLSearchParams): Promise<object> {
  const { resource, namespace, nodeName } = question
  const labels = (query.get('labelSelector') ?? '').split(',').filter(Boolean)
  const name = /metadata\.name=([^,]+)/.exec(query.get('fieldSelector') ?? '')?.[1]
  const items = (await objects.list(resource, namespace)).filter(
    (object) =>
      (nodeName === undefined || object.spec?.nodeName === nodeName) &&
      (name === undefined || object.metadata.name === name) &&
      labels.every((label) => {
        const [key = '', value] = label.split(/==?/)
        const held = object.metadata.labels?.[key]
        return held !== undefined && (value === undefined || held === value)
      }),
  )
  const { apiVersion, kind } = kinds[resource]
  return { kind: `${kind}List`, apiVersion, metadata: {}, items }
}

async function create(objects: Objects, question: Question, given: KubeObject): Promise<KubeObject> {
  const { resource, namespace } = question
  const { name } = given.metadata
  admit(question, undefined, given)
  // A pod has no state before a kubelet gives it one. A kubelet registers its node with the state that it has.
  const fresh = resource === 'pods' ? { ...given, status: { phase: 'Pending' } } : given
  return objects.create({ resource, namespace, name }, fresh)
}

async function patch(
  objects: Objects,
  question: Question,
  place: Place,
  { contentType, body }: ApiRequest,
): Promise<KubeObject> {
  if (!contentType.startsWith('application/merge-patch+json')) {
    const message = 'the double understands merge patches alone (application/merge-patch+json)'
    throw new ApiError(415, 'UnsupportedMediaType', message)
  }
  const changes = parse(body)
  return objects.update(place, (old) => {
    const merged = mergePatch(old, changes) as KubeObject
    const { name } = place
    if (merged.metadata.resourceVersion !== old.metadata.resourceVersion) {
      const message = `Operation cannot be fulfilled on ${place.resource} "${name}": the object has been modified; please apply your changes to the latest version and try again`
      throw new ApiError(409, 'Conflict', message, { name, kind: place.resource })
    }
    // `…/status` changes the status alone, and everything else leaves it as it is.
    const { status, spec, ...rest } = question.subresource === 'status' ? old : merged
    const kept = {
      ...rest,
      ...(spec === undefined ? {} : { spec }),
      ...(question.subresource === 'status' ? { status: merged.status } : status && { status: old.status }),
    } as KubeObject
    admit(question, old, kept)
    return kept
  })
}

async function remove(objects: Objects, place: Place, old: KubeObject, body: string): Promise<KubeObject> {
  const options = body === '' ? {} : (parse(body) as DeleteOptions)
  const { resource, name } = place
  const { uid = old.metadata.uid } = options.preconditions ?? {}
  if (uid !== old.metadata.uid) {
    const message = `Precondition failed: UID in precondition: ${uid}, UID in object meta: ${old.metadata.uid}`
    throw new ApiError(409, 'Conflict', message, { name, kind: resource })
  }
  return resource === 'pods' ? deletePod(objects, old, options.gracePeriodSeconds) : objects.delete(place)
}

/** RFC 7396: null deletes a key, an object is merged, and anything else replaces what was there. */
export function mergePatch(target: unknown, changes: unknown): unknown {
  if (!isRecord(changes)) return changes
  const merged: Record<string, unknown> = isRecord(target) ? { ...target } : {}
  for (const [key, value] of Object.entries(changes)) {
    if (value === null) delete merged[key]
    else merged[key] = mergePatch(merged[key], value)
  }
  return merged
}

function parse(body: string): unknown {
  try {
    const parsed: unknown = JSON.parse(body)
    if (isRecord(parsed)) return parsed
  } catch {
    // Refused below.
  }
  throw new ApiError(400, 'BadRequest', 'the body of the request is no object')
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function isResource(name: string): name is Resource {
  return Object.hasOwn(kinds, name)
}
