import { listed } from '../core/status/phrases.ts'
import type { MusterError } from '../errors/index.ts'
import { type ObjectName, titleOf } from './objects.ts'
import { refused } from './release.ts'

/** Taking over what something else has installed needs the owner's word. */
export function notAdopted(objects: readonly Pick<ObjectName, 'kind' | 'name'>[]): MusterError {
  return refused(
    `the site has ${listed(objects.map(titleOf))} already, from elsewhere. To take that over, set \`adopt: true\` in app.yaml`,
  )
}
