import { isAlias, isMap } from 'yaml'
import { fieldsOf } from '../core/model/json.ts'
import { qualified } from './image-names.ts'
import { containersOf, isHook, isTest, type Rendered, titleOf } from './objects.ts'
import { type AppImage, refused } from './release.ts'

export interface RenderRules {
  readonly namespace: string
  readonly images: readonly Pick<AppImage, 'name' | 'digest'>[]
  readonly isTested: boolean
}

export const keepAnnotation = 'helm.sh/resource-policy'

/** Deleting one of these deletes data. */
const dataKinds = new Set([
  'PersistentVolumeClaim',
  'PersistentVolume',
  'Namespace',
  'CustomResourceDefinition',
])

/** Edits the documents of one part: pins images, and keeps Helm from deleting data. Throws ERR_APP_REFUSED. */
export function postRender(objects: readonly Rendered[], rules: RenderRules): readonly Rendered[] {
  // A generated password must outlive the volume that was initialised with it.
  const keepsSecrets = objects.some(
    (each) => each.kind === 'PersistentVolumeClaim' || hasClaimTemplates(each),
  )
  const passed = objects.filter((each) => !isOwnNamespace(each, rules.namespace))
  for (const object of passed) {
    const { kind } = object
    if (isTest(object) && !rules.isTested) continue
    if (isHook(object) && dataKinds.has(kind) && !isTest(object))
      throw refused(`${titleOf(object)} is a Helm hook, which Helm would delete with its data`)
    if (dataKinds.has(kind) || (kind === 'Secret' && keepsSecrets))
      addFields(object, ['metadata', 'annotations'], { [keepAnnotation]: 'keep' })
    if (hasClaimTemplates(object))
      addFields(object, ['spec', 'persistentVolumeClaimRetentionPolicy'], {
        whenDeleted: 'Retain',
        whenScaled: 'Retain',
      })
    for (const { node, image } of containersOf(object)) {
      const found = rules.images.find(({ name }) => name === qualified(image))
      if (found === undefined)
        throw refused(
          `${titleOf(object)} uses the image ${image}, which is not in the release. Add it under \`images\``,
        )
      node.set('image', `${found.name.replace(/@.*/, '')}@${found.digest}`)
      node.set('imagePullPolicy', 'IfNotPresent')
    }
  }
  return passed
}

/** It must exist before Helm runs, so Helm cannot own it. */
export function isOwnNamespace({ kind, name }: Rendered, namespace: string): boolean {
  return kind === 'Namespace' && name === namespace
}

function hasClaimTemplates({ kind, fields }: Rendered): boolean {
  return kind === 'StatefulSet' && Array.isArray(fieldsOf(fields['spec'])['volumeClaimTemplates'])
}

function addFields(
  { document }: Rendered,
  path: readonly string[],
  added: Readonly<Record<string, string>>,
): void {
  const found = document.getIn(path, true)
  const present = isAlias(found) ? found.resolve(document)?.clone() : found
  document.setIn(path, isMap(present) ? present : document.createNode({}))
  for (const [key, value] of Object.entries(added)) document.setIn([...path, key], value)
}
