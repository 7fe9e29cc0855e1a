import { readSections } from '../model/pe.ts'
import { allArchitectures, type Architecture, architectures } from '../../system/architectures.ts'

/** Offsets in the optional header of a PE32+ file. */
const optional = {
  dataBytes: 8,
  sectionAlignment: 32,
  fileAlignment: 36,
  imageBytes: 56,
  headerBytes: 60,
  checksum: 64,
  certificates: 144,
} as const

const sectionHeaderBytes = 40
/** Initialised data, readable. */
const dataSection = 0x4000_0040

/** Architecture of an EFI program; undefined if it is not a whole one. */
export function efiArchitecture(bytes: Buffer): Architecture | undefined {
  const sections = readSections(bytes) ?? []
  if (sections.length === 0 || sections.some((each) => each.fileOffset + each.fileBytes > bytes.length))
    return undefined
  const header = bytes.readUInt32LE(60)
  if (bytes.readUInt16LE(header + 20) < optional.certificates + 8) return undefined
  return allArchitectures.find((each) => architectures[each].peMachine === bytes.readUInt16LE(header + 4))
}

/**
 * A copy of an EFI program with more sections after its own, without its signature, symbols, time stamp and checksum.
 * Firmware ignores the checksum. Undefined if it is no such program, or if its headers have no room.
 */
export function withSections(
  program: Buffer,
  added: readonly (readonly [name: string, content: Buffer])[],
): Buffer | undefined {
  const sections = readSections(program)
  if (sections === undefined || efiArchitecture(program) === undefined) return undefined
  const header = program.readUInt32LE(60)
  const field = (name: keyof typeof optional): number => header + 24 + optional[name]
  const table = header + 24 + program.readUInt16LE(header + 20)
  const count = sections.length + added.length
  if (table + count * sectionHeaderBytes > program.readUInt32LE(field('headerBytes'))) return undefined
  const aligned = (name: keyof typeof optional, value: number): number => {
    const unit = program.readUInt32LE(field(name))
    return Math.ceil(value / unit) * unit
  }
  const end = Math.max(...sections.map(({ fileOffset, fileBytes }) => fileOffset + fileBytes))
  const addedBytes = added.reduce((total, [, content]) => total + aligned('fileAlignment', content.length), 0)
  let offset = aligned('fileAlignment', end)
  let address = aligned(
    'sectionAlignment',
    Math.max(...sections.map((each) => each.virtualAddress + each.virtualSize)),
  )
  const result = Buffer.alloc(offset + addedBytes)
  program.copy(result, 0, 0, end)
  for (const [index, [name, content]] of added.entries()) {
    const at = table + (sections.length + index) * sectionHeaderBytes
    const fileBytes = aligned('fileAlignment', content.length)
    result.fill(0, at, at + sectionHeaderBytes).write(name, at, 8, 'latin1')
    for (const [place, value] of [content.length, address, fileBytes, offset].entries())
      result.writeUInt32LE(value, at + 8 + 4 * place)
    result.writeUInt32LE(dataSection, at + 36)
    content.copy(result, offset)
    offset += fileBytes
    address = aligned('sectionAlignment', address + content.length)
  }
  result.writeUInt16LE(count, header + 6)
  // The time stamp, and where the symbols were.
  result.fill(0, header + 8, header + 20)
  result.writeUInt32LE(program.readUInt32LE(field('dataBytes')) + addedBytes, field('dataBytes'))
  result.writeUInt32LE(address, field('imageBytes'))
  result.writeUInt32LE(0, field('checksum'))
  return result.fill(0, field('certificates'), field('certificates') + 8)
}
