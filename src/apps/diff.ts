import type { AppChange } from '../api/app-resources.ts'
import { appLimits } from './limits.ts'
import { fieldsBelow, isHook, type Rendered, titleOf } from './objects.ts'
import { keepAnnotation } from './post-render.ts'

const valueLengthMax = 160

/** What Helm would change between two renderings. */
export function diffObjects(
  before: readonly Rendered[],
  after: readonly Rendered[],
  namespace: string,
): readonly AppChange[] {
  const byName = (objects: readonly Rendered[]): ReadonlyMap<string, Rendered> =>
    new Map(
      objects
        .filter((each) => !isHook(each))
        .map((each) => [
          ['', namespace].includes(each.namespace) ? titleOf(each) : `${titleOf(each)} in ${each.namespace}`,
          each,
        ]),
    )
  const [old, next] = [byName(before), byName(after)]
  return [...new Set([...next.keys(), ...old.keys()])].flatMap((object): readonly AppChange[] => {
    const [from, to] = [old.get(object), next.get(object)]
    if (from === undefined) return [{ action: 'add', object, fields: [] }]
    if (to === undefined)
      return [{ action: from.annotations[keepAnnotation] === 'keep' ? 'keep' : 'prune', object, fields: [] }]
    const fields = changedFields(from, to)
    const more = fields.length - appLimits.diffFields
    const shown = more > 0 ? [...fields.slice(0, -more), `and ${more} more`] : fields
    return fields.length === 0 ? [] : [{ action: 'change', object, fields: shown }]
  })
}

function changedFields(from: Rendered, to: Rendered): readonly string[] {
  const leaves = ({ document }: Rendered): ReadonlyMap<string, unknown> =>
    new Map(fieldsBelow(document.toJS()).filter(([, value]) => typeof value === 'string'))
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
