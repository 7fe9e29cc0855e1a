import { createCipheriv, randomBytes, scrypt } from 'node:crypto'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { poly1305 } from '@noble/ciphers/_poly1305.js'
import type { OpenRepository } from '../../core/model/volumes.ts'
import { namesIn, writeDurably } from '../../system/files.ts'
import { sha256 } from '../../system/sha256.ts'

// restic stretches a password for half a second at every start, which would be most of a pod's pause. A random password of
// 256 bits gains nothing from that, but restic has no flag for it. The format: "Keys, Encryption and MAC" in its design.

const cost = { N: 1_024, r: 8, p: 1 }

/** Replaces the key file of a new repository. @param masterKey the output of `restic cat masterkey` */
export async function writeFastKey({ path, password }: OpenRepository, masterKey: string): Promise<void> {
  const keys = join(path, 'keys')
  const [first = ''] = await namesIn(keys)
  const [salt, nonce] = [randomBytes(64), randomBytes(16)]
  const key = await new Promise<Buffer>((resolve, reject) => {
    scrypt(password, salt, 64, cost, (error, bytes) => (error ? reject(error) : resolve(bytes)))
  })
  const sealed = createCipheriv('aes-256-ctr', key.subarray(0, 32), nonce).update(masterKey)
  const mask = createCipheriv('aes-128-ecb', key.subarray(32, 48), null).update(nonce)
  const mac = poly1305(sealed, Buffer.concat([key.subarray(48), mask]))
  const text = JSON.stringify({
    ...(JSON.parse(await readFile(join(keys, first), 'utf8')) as object),
    ...cost,
    salt: salt.toString('base64'),
    data: Buffer.concat([nonce, sealed, mac]).toString('base64'),
  })
  await writeDurably(join(keys, sha256(text)), text, 0o400)
  await rm(join(keys, first))
}
