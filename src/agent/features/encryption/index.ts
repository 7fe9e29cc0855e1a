import { join } from 'node:path'
import { apiVersion } from '../../../api/resources.ts'
import type { MachineProtection } from '../../../core/model/protection.ts'
import type { RecoveryRecord } from '../../../core/model/recovery-record.ts'
import { nodeNamed } from '../../../core/model/recovery-record.ts'
import { errorText, MusterError } from '../../../errors/index.ts'
import { isMachine } from '../../own-config.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import { diskEncrypted } from './condition.ts'
import { RecordStore } from './record-store.ts'
import { RecoveryKeys } from './recovery-keys.ts'

/** A recovery key that is not kept for this long is reported. A rolling reboot takes less for each node. */
const patienceMs = 300_000

export interface EncryptionFeature extends Serving<'recovery-key'> {
  /** Undefined unless this is the muster OS. */
  readonly protection: () => MachineProtection | undefined
  readonly records: () => readonly RecoveryRecord[]
}

/** The agent's part in the encryption of disks. Every node keeps recovery keys, on any system. */
export async function encryptionFeature(context: Context): Promise<EncryptionFeature> {
  const { self, config, root, now, logger } = context
  const disk = isMachine(root)
    ? await (await import('../../../components/own-disk.ts')).openOwnDisk(root, config)
    : undefined
  const store = await RecordStore.open(join(root, config.stateDirectory, 'recovery-keys.json'))
  const plan = () => context.glance().chain.newest?.plan
  const keys = new RecoveryKeys({ ...context, store, port: context.recoveryKeys, own: disk?.recovery, plan })
  const look = async (): Promise<MachineProtection | undefined> => disk?.protection().catch(() => undefined)
  let protection = await look()
  let fault = ''
  let keptAt = now()
  const reconcile = async (): Promise<void> => {
    if (protection?.unlockedBy === 'recovery-key' && (await disk?.claimUnlockReport()) === true) {
      const outcome = protection.sealFault
        ? `the next boot needs it again: ${protection.sealFault}`
        : 'it is sealed to the TPM again'
      logger.warn({ reason: 'RecoveryKeyUsed' }, `the disk was unlocked with its recovery key; ${outcome}`)
    }
    const failure = await keys.tick().then(() => '', errorText)
    if (failure !== '' && failure !== fault) logger.warn({ reason: 'RecoveryKeyNotKept' }, failure)
    const nodes = plan()?.body.assignments.map(({ nodeId }) => nodeId) ?? []
    const isUncopied = keys.copies === 0 && nodes.length > 1 && nodes.includes(self)
    fault = failure || (isUncopied ? 'No other node has confirmed that it keeps the recovery key.' : '')
    if (fault === '') keptAt = now()
    // Only these two can change without a reboot.
    if (protection?.trustsReplacedKey || protection?.sealFault) protection = (await look()) ?? protection
  }
  return {
    controllers: [{ name: 'recovery-keys', everyMs: 3_000, pausesFirst: true, reconcile }],
    protection: () => protection,
    conditions: () => {
      const isWanted = disk?.isEncryptionWanted === true
      const keepFault = now() - keptAt >= patienceMs ? fault : ''
      return [protection && diskEncrypted({ protection, isWanted, copies: keys.copies, keepFault })]
    },
    records: () => store.all,
    routes: {
      'GET /v1/recovery-key': async ({ node }) => {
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
    },
  }
}
