import { createHash, type KeyObject } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { open } from 'node:fs/promises'
import { MusterError } from '../../../errors/index.ts'
import { replaceFile } from '../../../system/files.ts'
import { type BaseFacts, blankKey, encodeHeader, headerBytes } from './header.ts'

/** The installed, recovery, live and network boot entries. */
const entries = 4

/** Makes a base image of an ISO that was built with blanks. Throws ERR_IMAGE_CONTENT. */
export async function writeBase(
  iso: string,
  output: string,
  facts: Omit<BaseFacts, 'bytes' | 'sha256' | 'blanks'>,
  key: KeyObject,
): Promise<void> {
  await replaceFile(output, async (part) => {
    await using file = await open(part, 'w')
    await file.writeFile(Buffer.alloc(headerBytes))
    const hash = createHash('sha256')
    const blanks: number[] = []
    let [bytes, window] = [0, Buffer.alloc(0)]
    for await (const chunk of createReadStream(iso, { highWaterMark: 2 ** 20 }) as AsyncIterable<Buffer>) {
      // A blank may cross the border between two chunks.
      window = Buffer.concat([window.subarray(1 - blankKey.length), chunk])
      bytes += chunk.length
      for (let at = window.indexOf(blankKey); at !== -1; at = window.indexOf(blankKey, at + 1))
        blanks.push(bytes - window.length + at)
      hash.update(chunk)
      await file.writeFile(chunk)
    }
    if (blanks.length !== entries) {
      const detail = `its ISO has ${blanks.length} places for the owner's key instead of ${entries}`
      throw new MusterError('ERR_IMAGE_CONTENT', { detail })
    }
    await file.write(encodeHeader({ ...facts, bytes, sha256: hash.digest('hex'), blanks }, key), {
      position: 0,
    })
  })
}
