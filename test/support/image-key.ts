import { join } from 'node:path'
import { repository } from '../../src/os/image/kit.ts'
import { signingKey } from '../../src/os/image/signing.ts'

/** Path of the throwaway key that signs the images of tests and measurements. */
export function testImageKey(): string {
  const path = join(repository, '.cache/image-test/test.key')
  signingKey(path, true)
  return path
}
