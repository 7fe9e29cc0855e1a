import { canonicalJson } from '../core/model/json.ts'
import { sha256 } from '../system/sha256.ts'
import type { SiteValues } from './request.ts'

/** Lets a site folder check whether the site has the values and secrets that it knows. */
export function settingsDigest({ values, secrets }: SiteValues): string {
  return sha256(Buffer.from(canonicalJson({ values, secrets })))
}
