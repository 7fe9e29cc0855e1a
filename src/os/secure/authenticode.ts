import type { X509Certificate } from 'node:crypto'
import { orElse } from '../../core/model/or-else.ts'
import type { DiskRegion } from '../ports.ts'
import type { DerValue } from './der.ts'
import { childAt, der, objectId, readDer, sequence, tags } from './der.ts'
import type { Signer } from './signed-data.ts'
import { enclosedValue, namedSigner, sha256, sha256Algorithm, signEnclosed } from './signed-data.ts'

// Signatures of EFI programs, which firmware verifies: Microsoft's Authenticode for PE32+ files.

/** A signature that matches its program. */
export interface ProgramSignature {
  readonly signer: X509Certificate
  /** The hash by which firmware knows the program. */
  readonly digest: Buffer
}

/** Length, revision and type come before each signature. */
const entryHeadBytes = 8

/** Offsets of the two fields that a signature does not cover. */
function fieldsOf(program: Buffer): { readonly checksum: number; readonly table: number } {
  const optionalHeader = program.readUInt32LE(60) + 24
  return { checksum: optionalHeader + 64, table: optionalHeader + 144 }
}

/** Where a program has its signatures, by its first bytes. Without any, the size is 0. */
export function signatureRegion(head: Buffer): DiskRegion {
  const { table } = fieldsOf(head)
  return { offset: head.readUInt32LE(table), bytes: head.readUInt32LE(table + 4) }
}

function withoutSignatures(program: Buffer): Buffer {
  const { offset, bytes } = signatureRegion(program)
  return bytes === 0 ? program : program.subarray(0, offset)
}

/** For programs without gaps between their sections, which is how linkers and `withSections` write them. */
function digestOf(body: Buffer): Buffer {
  const { checksum, table } = fieldsOf(body)
  return sha256(body.subarray(0, checksum), body.subarray(checksum + 4, table), body.subarray(table + 8))
}

function padded(bytes: Buffer): Buffer {
  return Buffer.concat([bytes, Buffer.alloc(-bytes.length & 7)])
}

/** A copy of an EFI program that has this signature and no other. The same program and key give the same bytes. */
export function signProgram(program: Buffer, signer: Signer): Buffer {
  const body = padded(withoutSignatures(program))
  // No flags, and an empty file name.
  const imageData = Buffer.from('3009030100a004a2028000', 'hex')
  const claim = sequence(
    sequence(objectId('1.3.6.1.4.1.311.2.1.15'), imageData),
    sequence(sha256Algorithm, der(tags.octets, digestOf(body))),
  )
  const signed = signEnclosed(objectId('1.3.6.1.4.1.311.2.1.4'), claim, signer)
  const signature = sequence(objectId('1.2.840.113549.1.7.2'), der(tags.context, signed))
  const entry = padded(Buffer.concat([Buffer.from('0000000000020200', 'hex'), signature]))
  entry.writeUInt32LE(entryHeadBytes + signature.length)
  const { checksum, table } = fieldsOf(body)
  body.writeUInt32LE(0, checksum)
  body.writeUInt32LE(body.length, table)
  body.writeUInt32LE(entry.length, table + 4)
  return Buffer.concat([body, entry])
}

function signedDataIn(signatures: Buffer): DerValue {
  return childAt(readDer(signatures.subarray(entryHeadBytes)), 1, 0)
}

/** The signer that the bytes of `signatureRegion` name, unverified; undefined if they name none. */
export function claimedSigner(signatures: Buffer): X509Certificate | undefined {
  return orElse(() => namedSigner(signedDataIn(signatures)), undefined)
}

/** The first signature of a program; undefined if there is none, or if the program has changed since. */
export function verifiedSignature(program: Buffer): ProgramSignature | undefined {
  try {
    const { offset, bytes } = signatureRegion(program)
    if (bytes === 0 || offset + bytes !== program.length) return undefined
    const signed = signedDataIn(program.subarray(offset))
    const claim = enclosedValue(signed)
    const digest = digestOf(withoutSignatures(program))
    const isSame = claim !== undefined && childAt(claim, 1, 1).content.equals(digest)
    return isSame ? { signer: namedSigner(signed), digest } : undefined
  } catch {
    return undefined
  }
}
