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
export function clipped(text: string, lengthMax: number = sentenceLengthMax): string {
  const line = text.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+/gu, ' ')
  return (line.length > lengthMax ? `${line.slice(0, lengthMax - 1)}…` : line).toWellFormed()
}

export function clippedWord(text: string): string {
  return clipped(text, wordLengthMax)
}
