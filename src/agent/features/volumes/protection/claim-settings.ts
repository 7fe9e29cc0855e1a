import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto'
import { z } from 'zod'
import { failure } from '../work.ts'

// The annotations that say how a claim is backed up. A hook may hold a secret, so the repository's password encrypts them.

type Settings = Readonly<Record<string, string>>

/** Every catalog has them. */
const lengthMax = 16 * 1_024
const [nonceBytes, tagBytes] = [12, 16]
const schema = z.record(z.string().startsWith('muster/backup'), z.string())

function keyOf(password: string): Buffer {
  return Buffer.from(hkdfSync('sha256', password, '', 'muster/claim-settings/1', 32))
}

/** In base64. Undefined if there are none, or they do not fit. */
export function sealSettings(settings: Settings | undefined, password: string): string | undefined {
  const text = Buffer.from(JSON.stringify(settings ?? {}))
  if (settings === undefined || text.length > lengthMax) return undefined
  const nonce = randomBytes(nonceBytes)
  const cipher = createCipheriv('aes-256-gcm', keyOf(password), nonce)
  return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]).toString('base64')
}

export function openSettings(sealed: string, password: string): Settings {
  const bytes = Buffer.from(sealed, 'base64')
  try {
    const decipher = createDecipheriv('aes-256-gcm', keyOf(password), bytes.subarray(0, nonceBytes))
    decipher.setAuthTag(bytes.subarray(-tagBytes))
    const text = Buffer.concat([decipher.update(bytes.subarray(nonceBytes, -tagBytes)), decipher.final()])
    return schema.parse(JSON.parse(text.toString()))
  } catch {
    throw failure(
      "the claim's settings in the backup are damaged",
      'Restore it to a new claim with --to-claim.',
    )
  }
}
