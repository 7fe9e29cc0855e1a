import type { MachineProtection } from '../../../core/model/protection.ts'
import { protectionText } from '../../../core/model/protection.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { draft } from '../../../core/status/condition-log.ts'
import { counted } from '../../../core/status/phrases.ts'

export interface EncryptionState {
  readonly protection: MachineProtection
  /** Whether the configuration asks for encryption. */
  readonly isWanted: boolean
  /** Other nodes that hold the current recovery key. */
  readonly copies: number
  /** Why the recovery key has not been kept for a while; empty if it is. */
  readonly keepFault: string
}

export function diskEncrypted({ protection, isWanted, copies, keepFault }: EncryptionState): ConditionDraft {
  const type = 'DiskEncrypted'
  const facts = protectionText(protection)
  if (!protection.isEncrypted && !isWanted) return draft(type, 'unknown', 'NotRequested', `${facts}.`)
  if (!protection.isEncrypted) {
    const hint = 'Only an installation encrypts a disk: reinstall this machine (docs/guides/secure-boot.md).'
    return draft(type, 'false', 'NotEncrypted', `${facts}, although \`install.encrypt\` is set.`, hint)
  }
  if (protection.sealFault !== '') {
    const message = `${facts}. The next boot needs the recovery key: ${protection.sealFault}.`
    const hint = "Enable the TPM and Secure Boot with the site's keys in the firmware."
    return draft(type, 'false', 'NotSealed', message, hint)
  }
  if (keepFault !== '') {
    const hint = 'Save the output of `muster recovery-key` for this node until this is fixed.'
    return draft(type, 'false', 'RecoveryKeyNotKept', `${facts}. ${keepFault}`, hint)
  }
  const kept =
    copies === 0
      ? 'No other node has the recovery key: a locked machine shows a code for it.'
      : `The recovery key is on ${counted(copies, 'other node')}.`
  return draft(type, 'true', 'Sealed', `${facts}. ${kept}`)
}
