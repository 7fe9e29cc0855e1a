import { readFileSync } from 'node:fs'
import { buffer } from 'node:stream/consumers'
import { MusterError, unreadable } from '../errors/index.ts'

// The text of files that people save: editors and shells write UTF-8 with and without a byte-order mark, UTF-16, the old
// code page of Windows, and line ends of three kinds.

/** The text of a file, and what its reader should know about the file's bytes. */
export interface SavedText {
  /** Lines end with `\n`. Empty if the bytes are no text. */
  readonly text: string
  /** Undefined: nothing was doubtful. */
  readonly remark?: TextRemark
}

/** Something about the bytes of a file that can make its text wrong. */
export interface TextRemark {
  /** `error`: there is no text. */
  readonly severity: 'error' | 'warning'
  /** Where it is seen first, counted from 1. */
  readonly line: number
  readonly message: string
  readonly suggestion: string
}

/** How files begin that look like text to people, but are not. */
const documents: readonly (readonly [string, string])[] = [
  ['\x1f\x8b', 'compressed (gzip)'],
  ['PK\x03\x04', 'a ZIP archive or a word processor document'],
  ['{\\rtf', 'a word processor document (RTF)'],
  ['%PDF', 'a PDF'],
  ['\xff\xfe\0\0', 'in UTF-32'],
  ['\0\0\xfe\xff', 'in UTF-32'],
]

const byteOrderMarks: readonly (readonly [string, string])[] = [
  ['\xef\xbb\xbf', 'utf-8'],
  ['\xff\xfe', 'utf-16le'],
  ['\xfe\xff', 'utf-16be'],
]

/** Reads the bytes of a file as text. */
export function savedText(bytes: Uint8Array): SavedText {
  const start = Buffer.from(bytes.subarray(0, 1_024)).toString('latin1')
  const document = documents.find(([beginning]) => start.startsWith(beginning))?.[1]
  if (document !== undefined) return noText(`the file is ${document}, not plain text`)
  const encoding =
    byteOrderMarks.find(([beginning]) => start.startsWith(beginning))?.[1] ?? wideEncodingOf(start)
  const text = decoded(bytes, encoding ?? 'utf-8')
  if (text === undefined) return encoding === undefined ? oldText(bytes) : noText(mixed)
  return text.includes('\0') ? noText(mixed) : { text }
}

const mixed = 'the file mixes encodings, or is not text'

function noText(message: string): SavedText {
  return { text: '', remark: { severity: 'error', line: 1, message, suggestion: saveAsUtf8 } }
}

const saveAsUtf8 = 'Save it as plain text in UTF-8.'

/** UTF-16 without a mark: every other byte is 0, since files begin with Latin letters. */
function wideEncodingOf(start: string): string | undefined {
  const pairs = start.slice(0, 32).match(/[^]{2}/g) ?? []
  const share = (pattern: RegExp): number => pairs.filter((pair) => pattern.test(pair)).length / pairs.length
  if (share(/^[^\0]\0$/) > 0.8) return 'utf-16le'
  return share(/^\0[^\0]$/) > 0.8 ? 'utf-16be' : undefined
}

/** Undefined if the bytes are not of this encoding. */
function decoded(bytes: Uint8Array, encoding: string): string | undefined {
  try {
    return tidy(new TextDecoder(encoding, { fatal: true }).decode(bytes))
  } catch {
    return undefined
  }
}

/** Removes carriage returns, and the zeroes of padded storage and the mark of DOS at the end. */
function tidy(text: string): string {
  let end = text.length
  while (end > 0 && '\0\x1a \r\n'.includes(text[end - 1]!)) end--
  const marks = ['\0', '\x1a'].map((mark) => text.indexOf(mark, end)).filter((at) => at !== -1)
  return text.slice(0, Math.min(text.length, ...marks)).replaceAll(/\r\n?/g, '\n')
}

/** Characters of Windows-1252 from 0x80 on that Latin-1 does not have; a blank for the five bytes that mean nothing. */
const windowsLetters = '€ ‚ƒ„…†‡ˆ‰Š‹Œ Ž  ‘’“”•–—˜™š›œ žŸ'

/** Decodes Windows-1252, with a warning, because other legacy encodings look the same. */
function oldText(bytes: Uint8Array): SavedText {
  const latin = Buffer.from(bytes).toString('latin1')
  const text = tidy(latin.replaceAll(/[\x80-\x9f]/g, (sign) => windowsLetters[sign.charCodeAt(0) - 0x80]!))
  if (text.includes('\0') || /[\x81\x8d\x8f\x90\x9d]/.test(latin)) return noText(mixed)
  const line = text.slice(0, text.search(/[^\0-\x7f]/)).split('\n').length
  const message = 'the file is not in UTF-8: non-ASCII characters are read as Windows-1252'
  return { text, remark: { severity: 'warning', line, message, suggestion: saveAsUtf8 } }
}

/** Like `savedText`. Throws ERR_CONFIG_UNREADABLE if the bytes are no text; `path` names the file. */
export function textOfBytes(path: string, bytes: Uint8Array): string {
  const { text, remark } = savedText(bytes)
  if (remark?.severity === 'error') {
    const detail = `${remark.message}. ${remark.suggestion.replace(/\.$/, '')}`
    throw new MusterError('ERR_CONFIG_UNREADABLE', { path, detail })
  }
  return text
}

/** The text of a file. Throws ERR_CONFIG_UNREADABLE. */
export function readSavedText(path: string | number): string {
  return textOfBytes(String(path), readSavedBytes(path))
}

/** The bytes of a file. Throws ERR_CONFIG_UNREADABLE. */
export function readSavedBytes(path: string | number): Uint8Array {
  try {
    return readFileSync(path)
  } catch (error) {
    throw unreadable(String(path), error)
  }
}

/** The bytes of a file, or of stdin for `-`. Throws ERR_CONFIG_UNREADABLE. */
export async function readGivenBytes(path: string, stdin: NodeJS.ReadableStream): Promise<Uint8Array> {
  return path === '-' ? buffer(stdin) : readSavedBytes(path)
}
