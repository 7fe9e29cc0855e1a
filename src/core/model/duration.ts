const unitsMs: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** The milliseconds of a whole number with a unit, such as `500ms`, `3m` or `2d`. Undefined for any other text. */
export function parseDuration(text: string): number | undefined {
  const [, count, unit] = /^(\d{1,9})(ms|[smhd])$/.exec(text) ?? []
  return unit === undefined ? undefined : Number(count) * unitsMs[unit]!
}
