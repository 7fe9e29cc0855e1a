import type { Owner } from '../owner.ts'
import { access } from './access.ts'
import { apps } from './apps.ts'
import { fleet } from './fleet.ts'
import { fromKubernetes } from './kubernetes.ts'
import { followKeysPage } from './manual.ts'
import type { OperationName } from './names.ts'
import { nodes } from './nodes.ts'
import { recovery } from './recovery.ts'
import { settings } from './settings.ts'
import { volumeFaults, volumes } from './volumes.ts'

/** Each arranges what its command needs, such as a dead node, and then attempts it. So any can follow any other. */
export const operations: Readonly<Record<OperationName, (owner: Owner) => Promise<unknown>>> = {
  ...access,
  ...apps,
  ...fleet,
  ...fromKubernetes,
  ...nodes,
  ...recovery,
  ...settings,
  ...volumes,
  ...volumeFaults,
  'keys.md': followKeysPage,
}
