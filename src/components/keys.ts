import { generateSeed } from '../adapters/crypto/identity.ts'
import { operatorKeyFromSeed } from '../adapters/crypto/operator-key.ts'
import type { OperatorKey } from '../adapters/crypto/operator-key.ts'

// Composition root for commands that only need keys. It loads no network code, so that commands start quickly.

export { digest, tokenPrimitives } from '../adapters/crypto.ts'
export {
  changePassphrase,
  readOperatorKey,
  signRequest,
  writeOperatorKey,
} from '../adapters/crypto/operator-key.ts'
export type { OperatorKey } from '../adapters/crypto/operator-key.ts'

/** 32 random bytes: a network's secret. */
export const newSecret: () => Uint8Array = generateSeed

/** A fresh operator key pair. */
export function newOperatorKey(): OperatorKey {
  return operatorKeyFromSeed(generateSeed())
}
