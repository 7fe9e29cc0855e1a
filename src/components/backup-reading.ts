import { createCrypto } from '../adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../adapters/crypto/identity.ts'
import type { Crypto } from '../core/model/crypto.ts'

// Composition root for opening backups. It loads no network code.

export { ageIdentity, unwrapFileKey, wrapFileKey } from '../adapters/backups/age-keys.ts'
export { FileCheck, fileParts } from '../adapters/backups/file-check.ts'
export { unsealBackup } from '../adapters/backups/unseal.ts'
export { writeAtomically } from '../adapters/backups/write-file.ts'
export { parseOperatorKey } from '../adapters/crypto/operator-key.ts'
export { runProgram } from '../adapters/exec.ts'
export { openRecoveryCode } from '../os/secure/recovery-key.ts'

/** For a program that has no identity, and only verifies. */
export function verifyingCrypto(): Crypto {
  return createCrypto({ identity: identityFromSeed(generateSeed()) })
}
