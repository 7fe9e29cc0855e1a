import { createPublicKey, verify } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { VerifySignature } from '../model/manifest.ts'
import { MusterError } from '../../errors/index.ts'
import { pemIn } from '../../system/pem.ts'

/**
 * Returns a check of signatures with the public keys (`*.pem`, Ed25519) in these files and directories. Throws
 * ERR_IMAGE_KEYS if one is unusable or there is none: a system without keys must not trust everything.
 */
export async function readImageKeys(paths: readonly string[]): Promise<VerifySignature> {
  const keys: KeyObject[] = []
  for (const path of paths) {
    for (const file of await filesOf(path)) {
      try {
        const pem = pemIn(await readFile(file))
        if (pem === '') throw new Error('it is not a whole key in PEM')
        const key = createPublicKey(pem)
        if (key.asymmetricKeyType !== 'ed25519') throw new Error(`it is of type ${key.asymmetricKeyType}`)
        keys.push(key)
      } catch (error) {
        throw new MusterError(
          'ERR_IMAGE_KEYS',
          { detail: `${file}: ${(error as Error).message}` },
          { cause: error },
        )
      }
    }
  }
  if (keys.length === 0)
    throw new MusterError('ERR_IMAGE_KEYS', { detail: `there are no keys in ${paths.join(', ')}` })
  return verifyWith(keys)
}

/** Returns a check of signatures with these public keys, in PEM. */
export function trustImageKeys(keys: readonly string[]): VerifySignature {
  return verifyWith(keys.map((text) => createPublicKey(text)))
}

function verifyWith(keys: readonly KeyObject[]): VerifySignature {
  return (bytes, signature) => keys.some((key) => verify(null, bytes, key, signature))
}

async function filesOf(path: string): Promise<readonly string[]> {
  try {
    return (await readdir(path))
      .filter((name) => name.endsWith('.pem'))
      .toSorted()
      .map((name) => join(path, name))
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOTDIR' ? [path] : []
  }
}
