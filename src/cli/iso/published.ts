import type { Architecture } from '../../system/architectures.ts'
import { embeddedText } from '../../system/embedded-text.ts'

export interface PublishedBase {
  readonly url: string
  readonly architecture: Architecture
  /** Those that its build was given with `--with`. */
  readonly extensions: readonly string[]
  readonly hasK3s: boolean
}

/** What a released muster knows of its release. */
export interface Published {
  /** `keyText` of the key that signed the release. */
  readonly key?: string
  /** Smallest first. Empty unless the publisher said where they would be. */
  readonly bases: readonly PublishedBase[]
}

/** `npm run release` fills in the file. Any other build knows no publisher. */
export function published(): Published {
  return JSON.parse(embeddedText(new URL('published.json', import.meta.url))) as Published
}
