import { buffer } from 'node:stream/consumers'
import { ed25519 } from '@noble/curves/ed25519.js'
import { bech32 } from '@scure/base'
import { Decrypter, Encrypter } from 'age-encryption'
import { publicKeyOf } from '../../core/identity/peer-id.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { usage } from '../../errors/index.ts'

// Operators and nodes have Ed25519 keys. age needs X25519, which is the same curve in another form.

/** The age recipient, `age1…`, of a raw Ed25519 public key. */
export function ageRecipient(publicKey: Uint8Array): string {
  return bech32.encodeFromBytes('age', ed25519.utils.toMontgomery(publicKey))
}

/** The age identity, `AGE-SECRET-KEY-1…`, of an Ed25519 seed. */
export function ageIdentity(seed: Uint8Array): string {
  return bech32.encodeFromBytes('AGE-SECRET-KEY-', ed25519.utils.toMontgomerySecret(seed)).toUpperCase()
}

/** Encrypts to nodes and operator keys. A backup's key for one node makes 432 hexadecimal digits. Throws ERR_USAGE. */
export async function wrapFileKey(
  fileKey: Uint8Array,
  nodes: NodeId | readonly NodeId[],
  operators: readonly string[] = [],
): Promise<string> {
  const publicKeys = [nodes].flat().map((node) => {
    const publicKey = publicKeyOf(node)
    if (publicKey === undefined) throw usage(`${node} is not a node id`)
    return publicKey
  })
  const encrypter = new Encrypter()
  for (const key of [...publicKeys, ...operators.map((one) => Buffer.from(one, 'hex'))])
    encrypter.addRecipient(ageRecipient(key))
  return Buffer.from(await encrypter.encrypt(fileKey)).toString('hex')
}

/** Undefined if the key was not wrapped for the node with this seed. */
export async function unwrapFileKey(wrapped: string, seed: Uint8Array): Promise<Uint8Array | undefined> {
  const decrypter = new Decrypter()
  decrypter.addIdentity(ageIdentity(seed))
  // Given bytes instead of a stream, the library would load Node's whole HTTP client.
  return decrypter
    .decrypt(ReadableStream.from([Buffer.from(wrapped, 'hex')]))
    .then(buffer)
    .catch(() => undefined)
}
