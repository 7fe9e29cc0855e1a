import type { AppChange } from '../api/app-resources.ts'
import { fieldsOf, itemsOf, textOf } from '../core/model/json.ts'
import { appLimits } from './limits.ts'
import { fieldsBelow, type Rendered, titleOf } from './objects.ts'

const valueLengthMax = 160
const editors = /^kubectl-(edit|set|patch|label|annotate|rollout)$/

/** What `kubectl rollout restart` leaves. */
const restarted = /^spec\.template\.metadata\.annotations(\.kubectl\.kubernetes\.io\/restartedAt)?$/

/** What the API or Helm writes by itself. */
const bookkeeping =
  /^(status\.|metadata\.(managedFields|generation$|resourceVersion$|annotations\.(meta\.helm\.sh\/|deprecated\.daemonset|kubectl\.kubernetes\.io\/last-applied)|labels\.app\.kubernetes\.io\/managed-by$))/

export function changeOf(
  action: AppChange['action'],
  object: Rendered,
  own: string,
  lines: readonly string[] = [],
): AppChange {
  const more = lines.length - appLimits.diffFields
  return {
    action,
    object: ['', own].includes(object.namespace)
      ? titleOf(object)
      : `${titleOf(object)} in ${object.namespace}`,
    fields: more > 0 ? [...lines.slice(0, -more), `and ${more} more`] : lines,
  }
}

/** One line for each field that differs. */
export function changedFields(from: Rendered, to: Rendered): readonly string[] {
  const leaves = ({ fields }: Rendered): ReadonlyMap<string, unknown> =>
    new Map(
      fieldsBelow(fields).filter(([path, value]) => typeof value !== 'object' && !bookkeeping.test(path)),
    )
  const [old, next] = [leaves(from), leaves(to)]
  return [...new Set([...next.keys(), ...old.keys()])]
    .filter((path) => old.get(path) !== next.get(path))
    .map((path) => {
      const values = [old, next].map((each) => String(each.get(path) ?? '(none)'))
      const isHidden =
        to.kind === 'Secret' || values.some((each) => each.length > valueLengthMax || each.includes('\n'))
      return `${path}: ${isHidden ? 'changed' : values.join(' -> ')}`
    })
}

/** The fields that somebody has set with kubectl, and that Helm does not set. */
export function manualEditsIn({ fields }: Rendered): readonly string[] {
  const managers = itemsOf(fieldsOf(fields['metadata'])['managedFields']).map(fieldsOf)
  const helms = new Set(
    managers.flatMap(({ manager, fieldsV1 }) => (manager === 'helm' ? pathsIn(fieldsV1, '', true) : [])),
  )
  return managers
    .filter(({ manager, subresource }) => editors.test(textOf(manager) ?? '') && subresource !== 'status')
    .flatMap(({ fieldsV1 }) => pathsIn(fieldsV1, ''))
    .filter((path) => !helms.has(path) && !restarted.test(path))
}

/** The paths in Kubernetes' notation for managed fields, each up to an item that was added whole, or else all. */
function pathsIn(tree: unknown, path: string, isAll = false): readonly string[] {
  const keys = Object.keys(fieldsOf(tree))
  if (keys.length === 0) return [path]
  const below = keys
    .filter((key) => key !== '.')
    .flatMap((key) => {
      const item = key.startsWith('k:') ? Object.values(fieldsOf(JSON.parse(key.slice(2)))).join() : undefined
      const next = item === undefined ? [path, key.slice(2)].filter(Boolean).join('.') : `${path}[${item}]`
      return pathsIn(fieldsOf(tree)[key], next, isAll)
    })
  if (isAll) return [path, ...below]
  return keys.includes('.') && path.endsWith(']') ? [path] : below
}
