import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import { buffer } from 'node:stream/consumers'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'
import { MusterError, unreadable } from '../errors/index.ts'

// The text of files that people save, by WHATWG's `decode`: UTF-8, or UTF-16 after a byte-order mark. No other encoding
// is guessed, because a wrong guess silently changes a password or a name.

/** Stands for bytes that could not be read. */
export const lostCharacter = '\uFFFD'

/** The text of a file, and what its reader should know about the file's bytes. */
export interface SavedText {
  /** Lines end with `\n`. Empty if the bytes are no text. */
  readonly text: string
  /** Undefined: nothing was doubtful. */
  readonly remark?: TextRemark
}

/** Something about the bytes of a file that can make its text wrong. */
export interface TextRemark {
  /** `error`: there is no text. `warning`: it has lost characters. */
  readonly severity: 'error' | 'warning'
  /** Where it is seen first, counted from 1. */
  readonly line: number
  readonly message: string
  readonly suggestion: string
}

const saveAsUtf8 = 'Save it as plain text in UTF-8.'

/** Reads the bytes of a file as text. */
export function savedText(bytes: Uint8Array): SavedText {
  const text = tidy(legacyHookDecode(bytes))
  if (text.includes('\0'))
    return noText('the file is not plain text in UTF-8: it is binary, compressed or in another encoding')
  if (text.startsWith('{\\rtf')) return noText('the file is a word processor document (RTF), not plain text')
  if (!text.includes(lostCharacter) || isUtf8(bytes)) return { text }
  const line = text.slice(0, text.indexOf(lostCharacter)).split('\n').length
  const message = `the file is not in UTF-8: line ${line} has a character that cannot be read`
  return { text, remark: { severity: 'warning', line, message, suggestion: saveAsUtf8 } }
}

function noText(message: string): SavedText {
  return { text: '', remark: { severity: 'error', line: 1, message, suggestion: saveAsUtf8 } }
}

/** Removes carriage returns, and the zeroes of padded storage and the mark of DOS at the end. */
function tidy(text: string): string {
  let end = text.length
  while (end > 0 && '\0\x1a \r\n'.includes(text[end - 1]!)) end--
  const marks = ['\0', '\x1a'].map((mark) => text.indexOf(mark, end)).filter((at) => at !== -1)
  return text.slice(0, Math.min(text.length, ...marks)).replaceAll(/\r\n?/g, '\n')
}

/** Like `savedText`. Throws ERR_CONFIG_UNREADABLE instead of a remark; `path` names the file. */
export function textOfBytes(path: string, bytes: Uint8Array): string {
  const { text, remark } = savedText(bytes)
  if (remark !== undefined) {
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
