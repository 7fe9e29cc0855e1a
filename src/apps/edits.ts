import { fieldsOf } from '../core/model/json.ts'
import { sameData } from '../core/model/same-data.ts'
import { sha256 } from '../system/sha256.ts'
import { isHook, isTest, objectOf, type Rendered, titleOf, withFields } from './objects.ts'
import { containersOf, secretsIn } from './pod-needs.ts'
import { type AppImage, refused } from './release.ts'

// All that muster changes in what Helm has rendered. docs/reference/applications.md lists it for users.

export interface EditRules {
  readonly namespace: string
  readonly images: readonly Pick<AppImage, 'name' | 'digest'>[]
  readonly isTested: boolean
  /** A keyed digest of each Secret that the site has for the application. */
  readonly secretDigests?: Readonly<Record<string, string>> | undefined
}

export const keepAnnotation = 'helm.sh/resource-policy'

const secretsAnnotation = 'muster/secrets'

/** Deleting one of these deletes data. */
const dataKinds = new Set([
  'PersistentVolumeClaim',
  'PersistentVolume',
  'Namespace',
  'CustomResourceDefinition',
])

/** Pins the images and the Secrets of one part, and keeps Helm from deleting data. Throws ERR_APP_REFUSED. */
export function edited(objects: readonly Rendered[], rules: EditRules): readonly Rendered[] {
  const precious = new Set(preciousIn(objects))
  const texts = objects.flatMap((each) => (isTest(each) ? [] : mentionsIn(each))).join('\n')
  return objects
    .filter((each) => !isOwnNamespace(each, rules.namespace))
    .map((object) => {
      if (isTest(object) && !rules.isTested) return object
      let fields = pinned(object, rules, texts)
      // Helm deletes a hook before it creates it again, unless it has any other policy.
      const mark = isHook(object) ? { 'helm.sh/hook-delete-policy': 'never' } : { [keepAnnotation]: 'keep' }
      if (precious.has(object)) fields = withFields(fields, ['metadata', 'annotations'], mark)
      if (deletesClaims(object))
        fields = withFields(fields, ['spec', 'persistentVolumeClaimRetentionPolicy'], {
          whenDeleted: 'Retain',
          whenScaled: 'Retain',
        })
      const used = secretsDigest(object, rules)
      if (used !== undefined)
        fields = withFields(fields, ['spec', 'template', 'metadata', 'annotations'], {
          [secretsAnnotation]: used,
        })
      return sameData(fields, object.fields) ? object : objectOf(fields)
    })
}

/** Pods read a Secret when they start. With this in their template, a new value replaces them, and so does a rollback. */
function secretsDigest(object: Rendered, { namespace, secretDigests = {} }: EditRules): string | undefined {
  const isRolled = object.apiVersion.startsWith('apps/') && (object.namespace || namespace) === namespace
  const used = isRolled
    ? [...new Set(secretsIn(object))].filter((name) => Object.hasOwn(secretDigests, name))
    : []
  return used.length === 0
    ? undefined
    : sha256(
        used
          .toSorted()
          .map((name) => secretDigests[name])
          .join(),
      ).slice(0, 16)
}

/** The objects of a part that are never deleted. A generated password must outlive the volume that was made with it. */
export function preciousIn(objects: readonly Rendered[]): readonly Rendered[] {
  const keepsSecrets = hasClaims(objects)
  return objects.filter(
    (each) =>
      (holdsData(each) && !isTest(each) && !(isHook(each) && each.kind === 'CustomResourceDefinition')) ||
      (each.kind === 'Secret' && keepsSecrets && !isHook(each)),
  )
}

export function hasClaims(objects: readonly Rendered[]): boolean {
  return objects.some(
    ({ kind, fields }) =>
      kind === 'PersistentVolumeClaim' || Array.isArray(fieldsOf(fields['spec'])['volumeClaimTemplates']),
  )
}

export function holdsData({ kind }: Rendered): boolean {
  return dataKinds.has(kind)
}

export function isMarkedKept({ annotations }: Rendered): boolean {
  return annotations[keepAnnotation] === 'keep'
}

/** It must exist before Helm runs, so Helm cannot own it. */
export function isOwnNamespace({ kind, name }: Rendered, namespace: string): boolean {
  return kind === 'Namespace' && name === namespace
}

function deletesClaims({ kind, fields }: Rendered): boolean {
  const policy = fieldsOf(fieldsOf(fields['spec'])['persistentVolumeClaimRetentionPolicy'])
  return kind === 'StatefulSet' && Object.values(policy).includes('Delete')
}

/** The arguments and variables of an object's containers. */
function mentionsIn(object: Rendered): readonly string[] {
  return containersOf(object).map(({ fields: { command, args, env } }) =>
    JSON.stringify([command, args, env]),
  )
}

/** An operator may compare its own image with one that it is told. Such an image keeps its name, which nodes know too. */
function pinned(object: Rendered, { images }: EditRules, mentions: string): Rendered['fields'] {
  if (containersOf(object).length === 0) return object.fields
  // A copy through JSON shares no container with an anchor elsewhere.
  const copy = { ...object, fields: JSON.parse(JSON.stringify(object.fields)) as Rendered['fields'] }
  for (const { fields, image } of containersOf(copy)) {
    const given = String(fields['image'])
    const found = images.find(({ name }) => name === image)
    if (found === undefined)
      throw refused(
        `${titleOf(object)} uses the image ${given}, which is not in the release. Add it under \`images\``,
      )
    const isMentioned =
      /[:@]/.test(given) && ['"', '='].some((before) => mentions.includes(`${before}${given}"`))
    const name = isMentioned ? given : `${found.name.replace(/@.*/, '')}@${found.digest}`
    Object.assign(fields, { image: name, imagePullPolicy: 'IfNotPresent' })
  }
  return copy.fields
}
