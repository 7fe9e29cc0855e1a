import { fileChunkBytes } from './chunk-index.ts'
import { sha256 } from './sha256.ts'

// A file whose reader knows its hash needs no index, and its chunks need no hashes. They are named by their place: 16 zero
// bytes, which no hash begins with, 12 bytes for the file, and the chunk's number. The file's id has their count instead.

const mark = '00'.repeat(16)
const numberDigits = 8

export function isRange(name: string): boolean {
  return name.startsWith(mark)
}

export function rangedFileId(path: string, bytes: number): string {
  return numbered(mark + sha256(path).slice(0, 24), Math.ceil(bytes / fileChunkBytes))
}

export function* rangesOf(id: string): Generator<string> {
  const { file, number: count } = parseRange(id)
  for (let number = 0; number < count; number++) yield numbered(file, number)
}

export function parseRange(name: string): { readonly file: string; readonly number: number } {
  return { file: name.slice(0, -numberDigits), number: Number.parseInt(name.slice(-numberDigits), 16) }
}

function numbered(file: string, number: number): string {
  return file + number.toString(16).padStart(numberDigits, '0')
}
