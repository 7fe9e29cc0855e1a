import { generateKeyPair, randomBytes, sign, X509Certificate } from 'node:crypto'
import { promisify } from 'node:util'
import { der, objectId, sequence, tags } from '../secure/der.ts'
import type { Signer } from '../secure/signed-data.ts'

/** A new RSA 2048 key with a self-signed certificate. Firmware has no trusted clock, so it is valid at any time. */
export async function newSigner(commonName: string): Promise<Signer> {
  const { privateKey: key, publicKey } = await promisify(generateKeyPair)('rsa', { modulusLength: 2_048 })
  const algorithm = sequence(objectId('1.2.840.113549.1.1.11'), Buffer.from([5, 0]))
  // Firmware finds an issuer by its name, so two keys must not share one.
  const subject = `${commonName} ${randomBytes(4).toString('hex')}`
  const name = sequence(der(tags.set, sequence(objectId('2.5.4.3'), der(0x0c, Buffer.from(subject)))))
  const isAuthority = sequence(objectId('2.5.29.19'), der(tags.octets, sequence(Buffer.from([1, 1, 0xff]))))
  const body = sequence(
    der(tags.context, der(tags.integer, Buffer.from([2]))),
    der(tags.integer, Buffer.from([0x40]), randomBytes(15)),
    algorithm,
    name,
    sequence(der(0x17, Buffer.from('000101000000Z')), der(0x18, Buffer.from('99991231235959Z'))),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    der(tags.context + 3, sequence(isAuthority)),
  )
  const signature = der(3, Buffer.from([0]), sign('sha256', body, key))
  return { key, certificate: new X509Certificate(sequence(body, algorithm, signature)) }
}
