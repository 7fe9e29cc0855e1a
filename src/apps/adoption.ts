import { fieldsOf, isObject, itemsOf, parseJson, textOf } from '../core/model/json.ts'
import { listed } from '../core/status/phrases.ts'
import type { MusterError } from '../errors/index.ts'
import { holdsData } from './edits.ts'
import { type Fields, type ObjectName, objectOf, type Rendered, titleOf } from './objects.ts'
import { refused } from './release.ts'

/** Taking over what something else has installed needs the owner's word. */
export function notAdopted(objects: readonly Pick<ObjectName, 'kind' | 'name'>[]): MusterError {
  return refused(
    `the site has ${listed(objects.map(titleOf))} already, from elsewhere. To take that over, set \`adopt: true\` in app.yaml`,
  )
}

/** `kubectl apply` without and with `--server-side`. */
const installers: readonly unknown[] = ['kubectl-client-side-apply', 'kubectl']

/** What `kubectl apply` has installed; undefined if it has not. */
export function lastAppliedOf(live: Rendered): Rendered | undefined {
  const fields = parseJson(textOf(live.annotations['kubectl.kubernetes.io/last-applied-configuration']) ?? '')
  if (!isObject(fields) || holdsData(live) || managersForHelm(live) === undefined) return undefined
  return objectOf({ ...fields, metadata: { ...fieldsOf(fields['metadata']), namespace: undefined } })
}

/**
 * The managed fields with which Helm owns what `kubectl apply` has set, and so removes what the release lacks. Undefined if
 * there is nothing to hand over. A Secret keeps its other keys, which may be the only copy of a password.
 */
export function managersForHelm({ kind, fields }: Rendered): readonly Fields[] | undefined {
  const all = itemsOf(fieldsOf(fields['metadata'])['managedFields']).map(fieldsOf)
  const own = all.find(
    ({ manager, subresource }) => installers.includes(manager) && subresource === undefined,
  )
  if (own === undefined || kind === 'Secret' || all.some(({ manager }) => manager === 'helm'))
    return undefined
  return all.map((each) => (each === own ? { ...each, manager: 'helm', operation: 'Apply' } : each))
}
