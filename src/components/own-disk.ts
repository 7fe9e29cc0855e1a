import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AgentConfig } from '../config/index.ts'
import type { MachineProtection } from '../core/model/protection.ts'
import type { RecoveryRecord } from '../core/model/recovery-record.ts'
import { readProtection } from '../os/install/boot-security.ts'
import { openEncryptedDisk } from '../os/install/encrypted-disk.ts'
import { readInstallOptions } from '../os/install/install-options.ts'
import { systemPaths } from '../os/model/layout.ts'
import { createInstaller } from '../os/wiring/installer.ts'

/** What the agent knows of the disk of a machine that runs the muster OS. */
export interface OwnDisk {
  /** Whether the configuration asks for encryption. */
  readonly isEncryptionWanted: boolean
  protection(): Promise<MachineProtection>
  /** True once in each boot, however often the agent restarts. */
  claimUnlockReport(): Promise<boolean>
  /** Undefined if the disk is not encrypted. */
  readonly recovery: OwnRecoveryKey | undefined
}

export interface OwnRecoveryKey {
  seal(operators: readonly string[]): Promise<RecoveryRecord['codes']>
  /** Stores the node's name and these codes where the machine can show them while it is locked, and on its data disks. */
  show(name: string, codes: RecoveryRecord['codes']): Promise<void>
}

export async function openOwnDisk(root: string, config: AgentConfig): Promise<OwnDisk> {
  const installer = createInstaller()
  const disk = await openEncryptedDisk(installer, root)
  // Most starts need no elliptic curves.
  const formats = () => import('../os/secure/recovery-key.ts')
  return {
    isEncryptionWanted: readInstallOptions(config.machine.install).options.encrypt === 'tpm',
    protection: () => readProtection(root, installer),
    claimUnlockReport: () =>
      writeFile(join(root, systemPaths.unlockReported), '', { flag: 'wx' }).then(
        () => true,
        () => false,
      ),
    recovery: disk && {
      async seal(operators) {
        const [key, { sealRecoveryKey }] = await Promise.all([disk.recoveryKey(), formats()])
        return operators.map((operator) => ({ operator, code: sealRecoveryKey(key, operator) }))
      },
      async show(name, codes) {
        await disk.saveTokens({ 'muster-recovery': (await formats()).recoveryItems(name, codes) })
        await disk.shareRecoveryCodes()
      },
    },
  }
}
