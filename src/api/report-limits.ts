import type { Codec } from '../core/model/codec.ts'
import { integer, pattern, text } from '../core/model/codec.ts'

// What a node may say in a report or an event. It cuts what it sends to these limits, and refuses anything longer.

/** A sentence or a hint. */
export const sentenceLengthMax = 600
/** A code, a name or an address. */
export const wordLengthMax = 100
/** Conditions, waits, or the names in a wait. */
export const listMax = 12
/** With all paths, the site of N nodes would have N² of them. */
export const pathsMax = 32

/** One line of at most `lengthMax` characters. */
export function clipped(raw: string, lengthMax: number = sentenceLengthMax): string {
  const line = raw.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+/gu, ' ')
  return (line.length > lengthMax ? `${line.slice(0, lengthMax - 1)}…` : line).toWellFormed()
}

export function clippedWord(raw: string): string {
  return clipped(raw, wordLengthMax)
}

/** Refuses a longer text, and makes one harmless line of any other. */
export function lineCodec(lengthMax: number): Codec<string> {
  const inner = text(lengthMax)
  return { read: (value, path) => clipped(inner.read(value, path), lengthMax) }
}

export const codeCodec: Codec<string> = pattern(/^[A-Za-z][A-Za-z0-9]{0,63}$/, 'a code')

/** Milliseconds since 1970, up to the year 6000. */
export const timeCodec: Codec<number> = integer(0, 2 ** 47)
