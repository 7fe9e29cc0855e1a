import { buffer } from 'node:stream/consumers'
import { armor, Decrypter, Encrypter, identityToRecipient } from 'age-encryption'
import { orElse } from '../core/model/or-else.ts'
import { refused } from './release.ts'

export { generateIdentity as newSecretsKey } from 'age-encryption'

/** Kubernetes Secrets by name, each with its keys and their values in base64. */
export type AppSecrets = Readonly<Record<string, Readonly<Record<string, string>>>>

/** An age file in ASCII, with the secrets in JSON. */
export async function sealSecrets(secrets: AppSecrets, key: string): Promise<string> {
  const encrypter = new Encrypter()
  encrypter.addRecipient(await identityToRecipient(key))
  return armor.encode(await encrypter.encrypt(JSON.stringify(secrets)))
}

/** Throws ERR_APP_REFUSED. */
export async function openSecrets(sealed: string, keys: readonly string[]): Promise<AppSecrets> {
  if (sealed === '') return {}
  try {
    const decrypter = new Decrypter()
    // A malformed key must not keep the others from being tried.
    for (const key of keys) orElse(() => decrypter.addIdentity(key), undefined)
    const plain = await buffer(await decrypter.decrypt(ReadableStream.from([armor.decode(sealed)])))
    return JSON.parse(plain.toString()) as AppSecrets
  } catch {
    throw refused(
      "the key that opens its secrets is missing. It is the site folder's secrets/apps.key, which `muster app apply` and the ISO pass on, but not a stick",
    )
  }
}

/** Hiding a shorter value would garble the text, and so reveal it. */
const hiddenLengthMin = 4

export function withoutSecrets(text: string, secrets: AppSecrets): string {
  return Object.values(secrets)
    .flatMap((data) => Object.values(data))
    .flatMap((encoded) => [encoded, Buffer.from(encoded, 'base64').toString().trim()])
    .filter((value) => value.length >= hiddenLengthMin)
    .toSorted((a, b) => b.length - a.length)
    .reduce((rest, value) => rest.replaceAll(value, '[secret]'), text)
}
