/** What is wrong with an archive or a root. The caller turns this into an error with a code and its name. */
export class DamagedInput extends Error {}

/** A name from the input for an error message: on one line, and of bounded length. */
export function quoted(name: string): string {
  return JSON.stringify(name.length > 200 ? `${name.slice(0, 200)}...` : name)
}
