import type { X509Certificate } from 'node:crypto'
import type { KeyVariable } from '../ports.ts'
import { readDer } from './der.ts'
import type { Signer } from './signed-data.ts'
import { namedSigner, signDetached } from './signed-data.ts'

// The firmware's lists of keys, and signed updates of them (UEFI 2.10, sections 8.2 and 32.4).

/** The content of each variable; empty if it does not exist. */
export type FirmwareKeys = Readonly<Record<KeyVariable, Buffer>>

const globalVendor = '8be4df61-93ca-11d2-aa0d-00e098032b8c'
const databaseVendor = 'd719b2cb-3d3a-4596-a3bc-dad00e67656f'

/** The GUID that is part of each variable's name. */
export const keyVendors: Readonly<Record<KeyVariable, string>> = {
  PK: globalVendor,
  KEK: globalVendor,
  db: databaseVendor,
  dbx: databaseVendor,
}

/** Who has added an entry. Firmware only shows it. */
export const keyOwners = {
  muster: '6d757374-6572-4b59-8f57-6f776e657231',
  microsoft: '77fa9abd-0359-4d32-bd60-28f4e78f784b',
} as const

/** Non-volatile, for boot services and the running system, and signed with a time. */
export const updateAttributes = { replace: 0x27, append: 0x67 } as const
export type UpdateMode = keyof typeof updateAttributes

const certificateType = 'a5c059a1-94e4-4aa7-87b5-ab155c2bf072'
const pkcs7Type = '4aafd29d-68df-49ee-8aa9-347d375665a7'
const guidBytes = 16
const listHeadBytes = 28
const timeBytes = 16
const signatureHeadBytes = 24

/** The first three fields of a GUID are little-endian. */
export function guidOf(text: string): Buffer {
  const fields = text.split('-').map((field) => Buffer.from(field, 'hex'))
  return Buffer.concat(fields.map((field, index) => (index < 3 ? field.toReversed() : field)))
}

function numbers(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length)
  for (const [index, value] of values.entries()) bytes.writeUInt32LE(value, 4 * index)
  return bytes
}

/** A list with one certificate. A variable holds any number of lists, one after the other. */
export function certificateList({ raw }: X509Certificate, owner: string = keyOwners.muster): Buffer {
  const entryBytes = guidBytes + raw.length
  const sizes = numbers(listHeadBytes + entryBytes, 0, entryBytes)
  return Buffer.concat([guidOf(certificateType), sizes, guidOf(owner), raw])
}

/** The entry that holds this certificate or hash, with its owner; undefined if the lists have none. */
export function findEntry(lists: Buffer, wanted: Uint8Array): Buffer | undefined {
  for (let at = 0; at + listHeadBytes <= lists.length;) {
    const field = (index: number): number => lists.readUInt32LE(at + guidBytes + 4 * index)
    const [end, entryBytes] = [at + field(0), field(2)]
    if (field(0) < listHeadBytes || entryBytes <= guidBytes || end > lists.length) return undefined
    for (let from = at + listHeadBytes + field(1); from + entryBytes <= end; from += entryBytes) {
      const entry = lists.subarray(from, from + entryBytes)
      if (entry.subarray(guidBytes).equals(wanted)) return entry
    }
    at = end
  }
  return undefined
}

export function holdsCertificate(lists: Buffer, { raw }: X509Certificate): boolean {
  return findEntry(lists, raw) !== undefined
}

/** The content of an `.auth` file. Firmware replaces a variable only with an update of a later time. */
export function signUpdate(
  name: KeyVariable,
  lists: Buffer,
  { signer, time, mode }: { readonly signer: Signer; readonly time: Date; readonly mode: UpdateMode },
): Buffer {
  const stamp = Buffer.alloc(timeBytes)
  stamp.writeUInt16LE(time.getUTCFullYear())
  stamp.set([time.getUTCMonth() + 1, time.getUTCDate()], 2)
  stamp.set([time.getUTCHours(), time.getUTCMinutes(), time.getUTCSeconds()], 4)
  const covered = [Buffer.from(name, 'utf16le'), guidOf(keyVendors[name]), numbers(updateAttributes[mode])]
  const signature = signDetached(Buffer.concat([...covered, stamp, lists]), signer)
  const head = [numbers(signatureHeadBytes + signature.length, 0x0ef1_0200), guidOf(pkcs7Type)]
  return Buffer.concat([stamp, ...head, signature, lists])
}

/** What an update says. Only the firmware verifies it. Throws if it is malformed. */
export function readUpdate(update: Buffer): {
  readonly lists: Buffer
  readonly signer: X509Certificate
  readonly time: Date
} {
  const [month = 1, day, hours, minutes, seconds] = update.subarray(2, 7)
  return {
    lists: update.subarray(timeBytes + update.readUInt32LE(timeBytes)),
    signer: namedSigner(readDer(update.subarray(timeBytes + signatureHeadBytes))),
    time: new Date(Date.UTC(update.readUInt16LE(0), month - 1, day, hours, minutes, seconds)),
  }
}
