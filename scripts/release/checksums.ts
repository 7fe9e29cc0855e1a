import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { signBytes, type SigningKey } from '../../src/os/image/signing.ts'
import { sha256Of } from '../../src/os/image/stages/verity.ts'

/** Writes SHA256SUMS for `sha256sum --check`, and its signature for `openssl pkeyutl -verify`. */
export async function signChecksums(directory: string, key: SigningKey): Promise<void> {
  let sums = ''
  for (const name of readdirSync(directory).toSorted())
    sums += `${await sha256Of(join(directory, name))}  ${name}\n`
  writeFileSync(join(directory, 'SHA256SUMS'), sums)
  writeFileSync(join(directory, 'SHA256SUMS.sig'), signBytes(Buffer.from(sums), key))
}
