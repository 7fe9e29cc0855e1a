import type { X509Certificate } from 'node:crypto'
import type { KeyVariable } from '../ports.ts'
import type { FirmwareKeys } from './firmware-keys.ts'
import { findEntry, guidOf, keyVendors } from './firmware-keys.ts'
import { sha256 } from './signed-data.ts'

// What the firmware has measured into PCR 7: the state of Secure Boot, its lists of keys, and each certificate by which it
// has verified a program (TCG PC Client Platform Firmware Profile). From that follows the PCR of a later boot.

export interface SecureBootEvent {
  readonly type: number
  /** SHA-256. */
  readonly digest: Buffer
  readonly data: Buffer
}

export const eventTypes = { noAction: 3, variable: 0x8000_0001, authority: 0x8000_00e0 } as const

const sha256Id = 0xb
const variableHeadBytes = 32

/** The events of PCR 7 in a log of a TPM 2.0; empty if the log is malformed. */
export function readEvents(log: Buffer): readonly SecureBootEvent[] {
  try {
    // The first event has the format of TPM 1.2, and lists the size of each kind of digest.
    const sizes = new Map<number, number>()
    for (let index = 0; index < log.readUInt32LE(56); index++)
      sizes.set(log.readUInt16LE(60 + 4 * index), log.readUInt16LE(62 + 4 * index))
    const events: SecureBootEvent[] = []
    for (let at = 32 + log.readUInt32LE(28); at < log.length;) {
      const [pcr, type, count] = [log.readUInt32LE(at), log.readUInt32LE(at + 4), log.readUInt32LE(at + 8)]
      let digest: Buffer = Buffer.alloc(0)
      at += 12
      for (let index = 0; index < count; index++) {
        const id = log.readUInt16LE(at)
        if (id === sha256Id) digest = log.subarray(at + 2, at + 34)
        at += 2 + (sizes.get(id) ?? log.length)
      }
      const data = log.subarray(at + 4, at + 4 + log.readUInt32LE(at))
      at += 4 + data.length
      if (pcr === 7 && type !== eventTypes.noAction) events.push({ type, digest, data })
    }
    return events
  } catch {
    return []
  }
}

/** The value of a PCR after these digests, in hex. */
export function replay(digests: readonly Uint8Array[]): string {
  return digests.reduce<Buffer>((value, digest) => sha256(value, digest), Buffer.alloc(32)).toString('hex')
}

/** What firmware measures of a variable, or of one of its entries. */
export function variableEvent(type: number, name: KeyVariable, content: Buffer): SecureBootEvent {
  const sizes = Buffer.alloc(16)
  sizes.writeUInt32LE(name.length, 0)
  sizes.writeUInt32LE(content.length, 8)
  const data = Buffer.concat([guidOf(keyVendors[name]), sizes, Buffer.from(name, 'utf16le'), content])
  return { type, digest: sha256(data), data }
}

function variableOf({ data }: SecureBootEvent): { readonly name: string; readonly content: Buffer } {
  const end = variableHeadBytes + (data.length < variableHeadBytes ? 0 : 2 * data.readUInt32LE(16))
  return { name: data.toString('utf16le', variableHeadBytes, end), content: data.subarray(end) }
}

/** The variable `db` as it was at this boot. */
export function measuredDatabase(events: readonly SecureBootEvent[]): Buffer | undefined {
  const variables = events.filter(({ type }) => type === eventTypes.variable).map(variableOf)
  return variables.find(({ name }) => name === 'db')?.content
}

/** Whether a program such as shim has verified others with keys that are not the firmware's. */
export function hasOtherAuthority(events: readonly SecureBootEvent[]): boolean {
  return events.some((event) => event.type === eventTypes.authority && variableOf(event).name !== 'db')
}

/** Whether the firmware has verified a program by an entry that this `db` lacks, apart from these certificates. */
export function needsMoreThan(
  events: readonly SecureBootEvent[],
  db: Buffer,
  own: readonly X509Certificate[],
): boolean {
  const used = events.flatMap((event) =>
    event.type === eventTypes.authority ? variableOf(event).content : [],
  )
  return used.some((entry) => !db.includes(entry) && !own.some(({ raw }) => entry.includes(raw)))
}

/** A later boot of the same machine. */
export interface NextBoot {
  readonly keys: FirmwareKeys
  /** The signers of the boot loader and of the boot entry, in this order. `keys.db` must hold them. */
  readonly chain: readonly X509Certificate[]
}

/**
 * PCR 7 of a later boot, in hex. Undefined if this firmware does not measure as the specification says.
 * @param own includes the signers of this boot's loader and entry. Other certificates are those of option ROMs, and stay.
 */
export function predictPcr7(
  events: readonly SecureBootEvent[],
  own: readonly X509Certificate[],
  { keys, chain }: NextBoot,
): string | undefined {
  const authorities = (db: Buffer, signers: readonly X509Certificate[]): readonly Buffer[] =>
    signers
      .flatMap(({ raw }) => findEntry(db, raw) ?? [])
      .map((entry) => variableEvent(eventTypes.authority, 'db', entry).digest)
      // Each is measured once.
      .filter((digest, index, all) => all.findIndex((other) => other.equals(digest)) === index)
  const measured = authorities(measuredDatabase(events) ?? Buffer.alloc(0), own)
  const isOwn = ({ digest }: SecureBootEvent): boolean => measured.some((each) => each.equals(digest))
  const first = events.findIndex(isOwn)
  const variables = events.filter(({ type }) => type === eventTypes.variable)
  if (first === -1 || variables.some(({ digest, data }) => !digest.equals(sha256(data)))) return undefined
  return replay(
    events.flatMap((event, index) => {
      if (isOwn(event)) return index === first ? authorities(keys.db, chain) : []
      const name = variables.includes(event) ? variableOf(event).name : ''
      if (!Object.hasOwn(keyVendors, name)) return [event.digest]
      return [variableEvent(event.type, name as KeyVariable, keys[name as KeyVariable]).digest]
    }),
  )
}
