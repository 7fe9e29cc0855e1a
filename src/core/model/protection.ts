/** What protects a machine that runs the muster OS, in its current boot. */
export interface MachineProtection {
  /** `setup`: the firmware has no keys, and takes any. */
  readonly secureBoot: 'on' | 'off' | 'setup'
  /** The image's keys replace others, which the firmware still trusts. */
  readonly trustsReplacedKey: boolean
  /** Whether it has a TPM 2.0. */
  readonly hasTpm: boolean
  /** Whether its configuration, identity and data are encrypted. */
  readonly isEncrypted: boolean
  /** Empty if the disk is not encrypted. */
  readonly unlockedBy: 'tpm' | 'recovery-key' | ''
  /** Why the next boot needs the recovery key; empty if it does not. */
  readonly sealFault: string
}

/** For example `Secure Boot on, TPM 2.0, encrypted`. */
export function protectionText({ secureBoot, hasTpm, isEncrypted }: MachineProtection): string {
  const boot = secureBoot === 'setup' ? 'in setup mode' : secureBoot
  return `Secure Boot ${boot}, ${hasTpm ? 'TPM 2.0' : 'no TPM'}, ${isEncrypted ? 'encrypted' : 'not encrypted'}`
}
