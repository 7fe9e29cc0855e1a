import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { apiVersion } from '../../../api/resources.ts'
import type { RecoveryKeyResource } from '../../../api/site-resources.ts'
import type { Components, Logger } from '../../../components/index.ts'
import type { AgentConfig } from '../../../config/index.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import type { MachineProtection } from '../../../core/model/protection.ts'
import type { RecoveryRecord } from '../../../core/model/recovery-record.ts'
import { nodeNamed } from '../../../core/model/recovery-record.ts'
import type { NodeGlance } from '../../../core/node.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { errorText, MusterError } from '../../../errors/index.ts'
import { isMachine } from '../../own-config.ts'
import { diskEncrypted } from './condition.ts'
import { RecordStore } from './record-store.ts'
import { RecoveryKeys } from './recovery-keys.ts'

const tickMs = 3_000
/** A recovery key that is not kept for this long is reported. A rolling reboot takes less for each node. */
const patienceMs = 300_000

export interface EncryptionInit {
  readonly components: Pick<Components, 'self' | 'crypto' | 'recoveryKeys'>
  readonly config: AgentConfig
  readonly root: string
  readonly view: () => Pick<NodeGlance, 'chain'>
  readonly connected: () => readonly NodeId[]
  readonly logger: Logger
}

/** The agent's part in the encryption of disks. Every node keeps recovery keys, on any system. */
export interface Encryption {
  /** Both are undefined unless this is the muster OS. */
  readonly protection: () => MachineProtection | undefined
  readonly condition: () => ConditionDraft | undefined
  /** For a backup. */
  readonly records: () => readonly RecoveryRecord[]
  /** By a node's name or id. Throws ERR_RECOVERY_KEY. */
  recoveryKey(node: string): Promise<RecoveryKeyResource>
}

/** Runs until the signal aborts. */
export async function startEncryption(init: EncryptionInit, signal: AbortSignal): Promise<Encryption> {
  const { components, config, root, connected, logger } = init
  const { self, crypto, recoveryKeys: port } = components
  const disk = isMachine(root)
    ? await (await import('../../../components/own-disk.ts')).openOwnDisk(root, config)
    : undefined
  const store = await RecordStore.open(join(root, config.stateDirectory, 'recovery-keys.json'))
  const plan = () => init.view().chain.newest?.plan
  const now = (): number => performance.now()
  const keys = new RecoveryKeys({ self, store, port, crypto, own: disk?.recovery, plan, connected, now })
  const look = async (): Promise<MachineProtection | undefined> => disk?.protection().catch(() => undefined)
  let protection = await look()
  let fault = ''
  let keptAt = now()
  const tick = async (): Promise<void> => {
    const failure = await keys.tick().then(() => '', errorText)
    if (failure !== '' && failure !== fault) logger.warn({ reason: 'RecoveryKeyNotKept' }, failure)
    const nodes = plan()?.body.assignments.map(({ nodeId }) => nodeId) ?? []
    const isUncopied = keys.copies === 0 && nodes.length > 1 && nodes.includes(self)
    fault = failure || (isUncopied ? 'No other node has confirmed that it keeps the recovery key.' : '')
    if (fault === '') keptAt = now()
    // Only these two can change without a reboot.
    if (protection?.trustsReplacedKey || protection?.sealFault) protection = (await look()) ?? protection
  }
  const run = async (): Promise<void> => {
    while (await sleep(tickMs, true, { signal, ref: false }).catch(() => false)) await tick()
  }
  void run()
  return {
    protection: () => protection,
    condition: () =>
      protection &&
      diskEncrypted({
        protection,
        isWanted: disk?.isEncryptionWanted === true,
        copies: keys.copies,
        keepFault: now() - keptAt >= patienceMs ? fault : '',
      }),
    records: () => store.all,
    async recoveryKey(node) {
      const missing = (detail: string): MusterError => new MusterError('ERR_RECOVERY_KEY', { detail })
      const body = plan()?.body
      const nodeId = body && nodeNamed(body, node)
      if (nodeId === undefined) throw missing(`the plan has no node ${node}`)
      const record = await keys.find(nodeId)
      if (record === undefined)
        throw missing(`no reachable node has one for ${node}, whose disk may not be encrypted`)
      const codes = Object.fromEntries(record.codes.map(({ operator, code }) => [operator, code]))
      return { apiVersion, kind: 'RecoveryKey', nodeId, codes }
    },
  }
}
