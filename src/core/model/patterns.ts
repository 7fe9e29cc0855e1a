/** A text in which `*` matches anything, or a list of them. Case does not matter. */
export type Patterns = string | readonly string[]

/** Whether any of the patterns matches any of the values. No pattern matches everything. */
export function matchesAny(patterns: Patterns | undefined, values: readonly string[]): boolean {
  if (patterns === undefined) return true
  return [patterns].flat().some((pattern) => {
    const source = pattern.replaceAll(/[$()+.?[\\\]^{|}]/g, String.raw`\$&`).replaceAll(/\*+/g, '.*')
    return values.some((value) => new RegExp(`^${source}$`, 'i').test(value))
  })
}
