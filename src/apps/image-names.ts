import { orElse } from '../core/model/or-else.ts'
import { parseReference, referenceText } from '../os/registry/reference.ts'

/** Such as `docker.io/library/nginx:1.27`. Throws ERR_REGISTRY_REFERENCE. */
export function qualified(image: string): string {
  return referenceText(parseReference(`oci:${image}`)).slice('oci:'.length)
}

/** Without its tag and digest. */
export function repositoryOf(image: string): string {
  return image.replace(/[:@][^/]*$/, '')
}

/** Empty if it has none. */
export function tagOf(image: string): string {
  return image.replace(/@.*/, '').slice(repositoryOf(image).length + 1)
}

/** containerd has one name for an image's tag, and one for its digest. */
export function namesInContainerd(image: string): readonly string[] {
  const [tagged = '', digest] = orElse(() => qualified(image), image).split('@')
  const repository = repositoryOf(tagged)
  return [...(digest ? [`${repository}@${digest}`] : []), ...(tagged === repository ? [] : [tagged])]
}
