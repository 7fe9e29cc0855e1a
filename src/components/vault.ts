import { buffer } from 'node:stream/consumers'
import { armor, Decrypter, Encrypter } from 'age-encryption'
import { ageIdentity, ageRecipient } from '../adapters/backups/age-keys.ts'
import { isSignedByOperator } from '../adapters/crypto.ts'
import { type OperatorKey, parseOperatorKey, signRequest } from '../adapters/crypto/operator-key.ts'
import { orElse } from '../core/model/or-else.ts'

// JSON that one operator signs, and that is encrypted with age for all of them. Anyone can encrypt for a public key, so
// only the signature says where it is from.

const label = 'muster/site-secrets/1'

/** @param operators public keys in hexadecimal. One that was mistyped, and is no key, is left out. */
export async function sealForOperators(
  content: object,
  { privateKeyText }: OperatorKey,
  operators: readonly string[],
): Promise<string> {
  const { signer, signature } = signRequest(privateKeyText, content, label)
  const encrypter = new Encrypter()
  for (const key of operators)
    orElse(() => encrypter.addRecipient(ageRecipient(Buffer.from(key, 'hex'))), undefined)
  const signed = { content, signer, signature: Buffer.from(signature).toString('hex') }
  return armor.encode(await encrypter.encrypt(JSON.stringify(signed)))
}

/** Undefined if it is damaged, is not encrypted for this key, or has no valid signature. */
export async function openAsOperator(
  sealed: string,
  { privateKeyText }: OperatorKey,
): Promise<{ readonly content: unknown; readonly signer: string } | undefined> {
  try {
    const decrypter = new Decrypter()
    decrypter.addIdentity(ageIdentity(parseOperatorKey(privateKeyText).seed))
    const plain = await buffer(await decrypter.decrypt(ReadableStream.from([armor.decode(sealed)])))
    const { content, signer, signature } = JSON.parse(plain.toString()) as {
      readonly content: object
      readonly signer: string
      readonly signature: string
    }
    return isSignedByOperator(signer, label, content, Buffer.from(signature, 'hex'))
      ? { content, signer }
      : undefined
  } catch {
    return undefined
  }
}
