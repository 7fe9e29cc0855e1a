import { tokenPrimitives } from '../adapters/crypto.ts'
import { generateSeed } from '../adapters/crypto/identity.ts'
import { operatorKeyFromSeed } from '../adapters/crypto/operator-key.ts'
import type { OperatorKey } from '../adapters/crypto/operator-key.ts'
import { parseToken } from '../core/token/text.ts'
import type { NetworkToken } from '../core/token/token.ts'
import { MusterError } from '../errors/index.ts'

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

/** Parses a token. Throws the code of what is wrong with it. */
export function tokenOf(text: string): NetworkToken {
  const parsed = parseToken(text, tokenPrimitives)
  if (!parsed.ok) throw new MusterError(parsed.code, { detail: parsed.detail })
  return parsed.token
}
