import { type Architecture, allArchitectures } from './architectures.ts'

// A plan names one image. In a site with mixed architectures that is an image set: one image for each. Its id consists
// of the first 96 bits of each image's id and a mark, so a node knows its own image without downloading anything.

const digits = 24
/** "imageset" in ASCII. */
const mark = '696d616765736574'

export function imageSetId(idOf: (architecture: Architecture) => string): string {
  return `${allArchitectures.map((each) => idOf(each).slice(0, digits)).join('')}${mark}`
}

export function isImageSet(id: string | undefined): boolean {
  return id?.endsWith(mark) === true
}

/** What the id of this architecture's image starts with. For a single image, its whole id. */
export function imageIdPrefix(id: string, architecture: Architecture | undefined): string {
  if (!isImageSet(id) || architecture === undefined) return id
  const start = allArchitectures.indexOf(architecture) * digits
  return id.slice(start, start + digits)
}

/** After the reference of an image in a registry: all of its architectures, instead of the reader's own. */
export const imageSetSuffix = '?arch=all'
