import { createHmac, hkdfSync } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { bech32 } from '@scure/base'
import { armor, Decrypter, Encrypter, identityToRecipient } from 'age-encryption'
import { canonicalJson } from '../core/model/json.ts'
import { orElse } from '../core/model/or-else.ts'
import { refused } from './release.ts'

export { generateIdentity as newSecretsKey } from 'age-encryption'

type Texts = Readonly<Record<string, string>>

export interface AppSecret {
  /** The values are in base64. */
  readonly data: Texts
  readonly type?: string
  readonly labels?: Texts
}

/** Kubernetes Secrets by name. */
export type AppSecrets = Readonly<Record<string, AppSecret>>

/**
 * The file holds each Secret's data, and the rest as JSON in base64 under this key. 0.4.0 preserves it when it edits the file.
 * Kubernetes refuses such a key, and its message then tells what a server with 0.4.0 lacks.
 */
const restKey = 'a type or labels need muster 0.5.0'

function stored({ data, ...rest }: AppSecret): Texts {
  return Object.keys(rest).length === 0 ? data : { ...data, [restKey]: btoa(JSON.stringify(rest)) }
}

function unstored({ [restKey]: rest, ...data }: Texts): AppSecret {
  return { data, ...(rest !== undefined && (JSON.parse(atob(rest)) as Omit<AppSecret, 'data'>)) }
}

function mapValues<From, To>(
  all: Readonly<Record<string, From>>,
  map: (each: From) => To,
): Record<string, To> {
  return Object.fromEntries(Object.entries(all).map(([name, each]) => [name, map(each)]))
}

/** The key on a site's ISOs. It follows from the applications' key, and reveals nothing of it. */
export function mediaKeyOf(key: string): string {
  const secret = new Uint8Array(hkdfSync('sha256', key, '', 'muster/media-key/1', 32))
  return bech32.encodeFromBytes('AGE-SECRET-KEY-', secret).toUpperCase()
}

/** An age file in ASCII, with the secrets in JSON. */
export async function sealSecrets(secrets: AppSecrets, ...keys: readonly string[]): Promise<string> {
  const encrypter = new Encrypter()
  for (const key of keys) encrypter.addRecipient(await identityToRecipient(key))
  return armor.encode(await encrypter.encrypt(JSON.stringify(mapValues(secrets, stored))))
}

/** Throws ERR_APP_REFUSED. */
export async function openSecrets(sealed: string, keys: readonly string[]): Promise<AppSecrets> {
  if (sealed === '') return {}
  try {
    const decrypter = new Decrypter()
    // A malformed key must not keep the others from being tried.
    for (const key of keys) orElse(() => decrypter.addIdentity(key), undefined)
    const plain = await buffer(await decrypter.decrypt(ReadableStream.from([armor.decode(sealed)])))
    return mapValues(JSON.parse(plain.toString()) as Record<string, Texts>, unstored)
  } catch {
    throw refused(
      "the key that opens its secrets is missing. It is the site folder's secrets/apps.key, which `muster app apply` passes on, but not a stick",
    )
  }
}

/** They show on pods. Without the key, nobody can try passwords against one. */
export function secretDigests(secrets: AppSecrets, key: string): Record<string, string> {
  return mapValues(secrets, ({ data }) => createHmac('sha256', key).update(canonicalJson(data)).digest('hex'))
}

/** Hiding a shorter value would garble the text, and so reveal it. */
const hiddenLengthMin = 4

export function withoutSecrets(text: string, secrets: AppSecrets): string {
  return Object.values(secrets)
    .flatMap(({ data }) => Object.values(data))
    .flatMap((encoded) => [encoded, Buffer.from(encoded, 'base64').toString().trim()])
    .filter((value) => value.length >= hiddenLengthMin)
    .toSorted((a, b) => b.length - a.length)
    .reduce((rest, value) => rest.replaceAll(value, '[secret]'), text)
}
