import { closest } from '../config/suggest.ts'
import { parseDuration } from '../core/model/duration.ts'

// Helpers for what a person has typed. The command line uses them too, so this file must stay cheap to load.

/** Milliseconds of a duration such as `180` (seconds), `30s` or `3m`; undefined if the text is not one. */
export function spanMs(text: string): number | undefined {
  return parseDuration(/^\d+$/.test(text) ? `${text}s` : text)
}

/** The shortest prefix that is suggested for the one candidate that begins with it. */
const prefixLengthMin = 3

/**
 * Suggests the candidate that begins with what was typed, or else the most similar one, as the end of a sentence; empty
 * if there is none.
 */
export function didYouMean(typed: string, candidates: Iterable<string>): string {
  const known = [...candidates]
  const prefixed = known.filter((one) => typed.length >= prefixLengthMin && one.startsWith(typed))
  const nearest = prefixed.length === 1 ? prefixed[0] : closest(typed, known)
  return nearest === undefined ? '' : `; did you mean '${nearest}'?`
}

/** Whether a text has the form of a whole node id. */
export function isNodeId(text: string): boolean {
  return /^[1-9A-HJ-NP-Za-km-z]{32,64}$/.test(text)
}
