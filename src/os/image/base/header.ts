import { createPublicKey, type KeyObject, sign, verify } from 'node:crypto'
import { orElse } from '../../../core/model/or-else.ts'
import { MusterError } from '../../../errors/index.ts'
import { allArchitectures, type Architecture } from '../../../system/architectures.ts'
import { baseMark, kernelParameters } from '../../model/layout.ts'

// A base image is a signed header, followed by an ISO with blanks for its owner's key, signature and configuration.
// The header has four lines: the format, the publisher's key, the facts as JSON, and a signature of the first three.

export const headerBytes = 4_096

/** Name of a base image in a build's output, and in a registry. */
export const baseFile = 'muster.base'

const format = `${baseMark}1`

/** Stands for the owner's key on each kernel command line, and is as long as `keyText` of any Ed25519 key. */
export const blankKey = `${kernelParameters.key}=${'_'.repeat(60)}`

/** The owner's kernel arguments take the place of spaces before `blankKey`, as many as the command line has room for. */
export const argumentBytesMax = 1_024
export const blankArguments = (bytes: number): string => ' '.repeat(bytes)

export interface BaseFacts {
  readonly version: string
  readonly architecture: Architecture
  /** Its version of k3s; empty if it has none. */
  readonly k3s: string
  readonly wifi: boolean
  /** Both are missing in a base of 0.4.0. */
  readonly extensions?: readonly string[]
  readonly argumentBytes?: number
  /** Size and hash of the ISO. */
  readonly bytes: number
  readonly sha256: string
  /** Where the ISO has `blankKey`. */
  readonly blanks: readonly number[]
}

export interface BaseHeader extends BaseFacts {
  /** `keyText` of the key that signed it. The reader decides whether to trust that. */
  readonly publisher: string
}

/** The public key as one word: the middle line of its PEM. */
export function keyText(key: KeyObject | Buffer): string {
  return createPublicKey(key).export({ type: 'spki', format: 'der' }).toString('base64')
}

export function encodeHeader(facts: BaseFacts, key: KeyObject): Buffer {
  const signed = [format, keyText(key), JSON.stringify(facts)].join('\n')
  const signature = sign(null, Buffer.from(signed), key).toString('base64')
  return Buffer.from(`${signed}\n${signature}`.padEnd(headerBytes, '\n'))
}

/** Whether a file that begins like this is a base image, of any format. */
export function isBase(start: Buffer): boolean {
  return start.toString('latin1', 0, baseMark.length) === baseMark
}

/** Throws ERR_BASE_IMAGE unless the header is whole and signed by the key that it names. */
export function parseHeader(source: string, header: Buffer): BaseHeader {
  const lines = header.toString().split('\n')
  const [first, publisher = '', facts = '', signature = ''] = lines
  if (!isBase(header)) throw unusable(source, 'it is another kind of file')
  if (header.length < headerBytes) throw unusable(source, 'it is truncated')
  if (first !== format) throw unusable(source, 'its format needs a newer muster')
  if (signature === '') throw unusable(source, 'it is not signed')
  const key = { key: Buffer.from(publisher, 'base64'), type: 'spki', format: 'der' } as const
  const signed = Buffer.from(lines.slice(0, 3).join('\n'))
  if (!orElse(() => verify(null, signed, key, Buffer.from(signature, 'base64')), false))
    throw unusable(source, 'its signature is invalid')
  const parsed = orElse(() => JSON.parse(facts) as BaseFacts | null, null)
  if (parsed === null) throw unusable(source, 'its header is damaged')
  if (!allArchitectures.includes(parsed.architecture))
    throw unusable(source, 'its architecture needs a newer muster')
  return { ...parsed, publisher: key.key.toString('base64') }
}

export function unusable(source: string, detail: string): MusterError {
  return new MusterError('ERR_BASE_IMAGE', { source, detail })
}
