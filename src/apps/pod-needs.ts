import { posix } from 'node:path'
import { podPathPattern, volumePathPattern } from '../core/model/host-paths.ts'
import { fieldsOf, itemsOf, textOf } from '../core/model/json.ts'
import { orElse } from '../core/model/or-else.ts'
import { qualified } from './image-names.ts'
import { type Fields, fieldsBelow, isCrd, type Rendered, titleOf } from './objects.ts'
import { refused } from './release.ts'

// What the pods of an object need from the release and the site: images, Secrets and claims.

export interface Container {
  readonly fields: Fields
  /** Fully qualified. */
  readonly image: string
}

/** The specs of pods at any depth: custom resources have pod templates too. */
function podsOf(object: Rendered): readonly Fields[] {
  if (isCrd(object)) return []
  return fieldsBelow(object.fields)
    .map(([, value]) => fieldsOf(value))
    .filter(({ containers, initContainers }) => Array.isArray(containers ?? initContainers))
    .filter(({ nodeSelector }) => fieldsOf(nodeSelector)['kubernetes.io/os'] !== 'windows')
}

/** Throws ERR_APP_REFUSED for an invalid image, except in a custom resource, where it may be a policy's pattern. */
export function containersOf(object: Rendered): readonly Container[] {
  return podsOf(object)
    .flatMap(({ containers, initContainers }) => [...itemsOf(initContainers), ...itemsOf(containers)])
    .map(fieldsOf)
    .flatMap((fields) => {
      const given = textOf(fields['image'])
      // Istio's webhook replaces `auto`.
      if (given === undefined || given === 'auto') return []
      const image = orElse(() => qualified(given), undefined)
      if (image === undefined && !object.apiVersion.includes('.'))
        throw refused(`${titleOf(object)} has the image ${JSON.stringify(given)}, which is no valid name`)
      return image === undefined ? [] : { fields, image }
    })
}

const repository = String.raw`[a-z\d][\w.-]*(?::\d+)?(?:/[\w.-]+)*`
const version = String.raw`(?::\w[\w.-]*)?@sha256:[\da-f]{64}|:\w[\w.-]*`
/** With a registry's host, wherever it stands. */
const withHost = new RegExp(
  String.raw`(?<![\w./:@-])(?:[\w-]+\.)+[a-z]{2,}(?::\d+)?(?:/[\w.-]+)+(?:${version})(?![\w/])`,
  'g',
)
/** After a word such as `image`, `--engine-image` or `RELATED_IMAGE_DB`. */
const afterWord = new RegExp(
  String.raw`image[\w.-]*(?:\[\d+\])?["']?[ :=]+["']?(${repository}(?:${version}))(?![\w/])`,
  'gi',
)

/** What looks like an image anywhere: Kubernetes operators get some in arguments, variables, files and custom resources. */
export function likelyImages(object: Rendered): readonly string[] {
  if (isCrd(object) || object.kind === 'Secret') return []
  return fieldsBelow(object.fields)
    .flatMap(([path, value]) => phrasesOf(path, value))
    .flatMap((phrase) => [
      ...(phrase.match(withHost) ?? []),
      ...[...phrase.matchAll(afterWord)].map((match) => match[1]!),
    ])
    .flatMap((image) => orElse(() => [qualified(image)], []))
}

/** A field as text, after the word that describes it. */
function phrasesOf(path: string, value: unknown): readonly string[] {
  if (typeof value === 'string') return [`${path} ${value}`]
  if (Array.isArray(value)) return [value.filter((each) => typeof each === 'string').join(' ')]
  const { name, value: setting, registry, repository: base, image, tag, version: number } = fieldsOf(value)
  const joined = [registry, base, image].flatMap((each) => textOf(each) ?? []).join('/')
  const ending = textOf(tag ?? (image === undefined ? undefined : number))
  return [
    ...(textOf(name) && textOf(setting) ? [`${String(name)}=${String(setting)}`] : []),
    ...(ending && /^[^:]+$|\/[^:]+$/.test(joined) ? [`image=${joined}:${ending}`] : []),
  ]
}

/** The Secrets without which the object's pods cannot start. */
export function requiredSecrets(object: Rendered): readonly string[] {
  return secretsIn(object, 'required')
}

/** The Secrets that the object's pods get as variables or files. */
export function secretsIn(object: Rendered, which: 'required' | 'all' = 'all'): readonly string[] {
  return podsOf(object)
    .flatMap((pod) => fieldsBelow(pod))
    .flatMap(([path, value]) => {
      const { name, secretName, optional } = fieldsOf(value)
      if (
        !/(\.secretKeyRef|\]\.secretRef|\]\.secret)$/.test(path) ||
        (which === 'required' && optional === true)
      )
        return []
      return textOf(name ?? secretName) ?? []
    })
}

/** The claims that pods mount as soon as the object exists. */
export function mountedClaims(object: Rendered): readonly string[] {
  const { replicas, suspend } = fieldsOf(object.fields['spec'])
  if (object.kind === 'CronJob' || replicas === 0 || suspend === true) return []
  return podsOf(object)
    .flatMap(({ volumes }) => itemsOf(volumes))
    .flatMap((volume) => textOf(fieldsOf(fieldsOf(volume)['persistentVolumeClaim'])['claimName']) ?? [])
}

/** The host paths that an object would write to, and that the muster OS keeps in memory. The site's policy judges the same. */
export function pathsInMemory(object: Rendered, mounts: readonly string[]): readonly string[] {
  const isLost = (pattern: string, ...parts: readonly unknown[]): boolean =>
    !new RegExp(pattern).test(posix.join('/', ...parts.map((part) => textOf(part) ?? ''), '/'))
  if (object.kind === 'PersistentVolume') {
    const { hostPath, local, accessModes } = fieldsOf(object.fields['spec'])
    const path = textOf(fieldsOf(hostPath ?? local)['path'])
    const isWritable = itemsOf(accessModes).join() !== 'ReadOnlyMany'
    return path !== undefined && isWritable && isLost(volumePathPattern(mounts), path) ? [path] : []
  }
  return podsOf(object).flatMap(({ containers, initContainers, volumes }) => {
    const written = [...itemsOf(containers), ...itemsOf(initContainers)]
      .flatMap((container) => itemsOf(fieldsOf(container)['volumeMounts']))
      .map(fieldsOf)
      .filter(({ readOnly }) => readOnly !== true)
    return itemsOf(volumes).flatMap((volume) => {
      const { name, hostPath } = fieldsOf(volume)
      const path = textOf(fieldsOf(hostPath)['path'])
      if (path === undefined || /Socket|Device/.test(textOf(fieldsOf(hostPath)['type']) ?? '')) return []
      const isWritten = written.some(
        (mount) =>
          mount['name'] === name &&
          isLost(podPathPattern(mounts), path, mount['subPath'], mount['subPathExpr']),
      )
      return isWritten ? path : []
    })
  })
}
