import { z } from 'zod'
import { parseDuration } from '../../core/model/duration.ts'

// Field types that all blocks share. Everything is optional: a file contains only what it changes.

/** Text of at least one character. */
export function text(description: string, example?: string): z.ZodType<string | undefined> {
  return z
    .string()
    .min(1)
    .optional()
    .meta(describe(description, { examples: example }))
}

/** Text that matches an expression. `what` describes it in error messages. */
export function pattern(
  expression: RegExp,
  what: string,
  description: string,
  defaultValue?: string,
): z.ZodType<string | undefined> {
  return z
    .string()
    .regex(expression, { error: `expected ${what}` })
    .optional()
    .meta(describe(description, { default: defaultValue }))
}

/** `true` or `false`. */
export function flag(description: string, defaultValue?: boolean): z.ZodType<boolean | undefined> {
  return z
    .boolean()
    .optional()
    .meta(describe(description, { default: defaultValue }))
}

/** A whole number within bounds. */
export function whole(
  minimum: number,
  maximum: number,
  description: string,
  defaultValue?: number,
): z.ZodType<number | undefined> {
  return z
    .int()
    .min(minimum)
    .max(maximum)
    .optional()
    .meta(describe(description, { default: defaultValue }))
}

/** A list of texts. */
export function texts(description: string, example?: readonly string[]): z.ZodType<string[] | undefined> {
  return z
    .array(z.string().min(1))
    .max(1_024)
    .optional()
    .meta(describe(description, { examples: example }))
}

/** One of a fixed set of words. */
export function oneOf<const Value extends string>(
  values: readonly Value[],
  description: string,
  defaultValue?: Value,
): z.ZodType<Value | undefined> {
  return z
    .enum(values)
    .optional()
    .meta(describe(description, { default: defaultValue }))
}

/** A map with free keys. Its values are used as text, so that numbers and booleans are allowed too. */
export function variables(description: string): z.ZodType<Variables | undefined> {
  return z
    .record(
      z.string(),
      z.union([z.string(), z.number(), z.boolean()], { error: 'expected a string or a number' }),
    )
    .optional()
    .meta(describe(description, {}))
}

/** Environment variables as a file states them. */
export type Variables = Record<string, string | number | boolean>

/** Any value. It is kept as it is, and not checked here. */
export function anything(description: string): z.ZodType {
  return z.unknown().optional().meta(describe(description, {}))
}

/** An absolute path. */
export function path(description: string, defaultValue?: string): z.ZodType<string | undefined> {
  return pattern(/^\/./, 'an absolute path', description, defaultValue)
}

/** A duration: an integer and a unit, for example `500ms`, `3s`, `5m` or `1h`. */
export function duration(description: string, defaultMs: number): z.ZodType<string | undefined> {
  // Zero is allowed only if it is the default.
  const shape = defaultMs === 0 ? /^\d{1,9}(ms|s|m|h)$/ : /^[1-9]\d{0,8}(ms|s|m|h)$/
  return pattern(shape, 'a duration such as 500ms, 3s or 5m', description, formatDuration(defaultMs))
}

const unitsMs: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** Converts a duration that passed its schema to milliseconds. */
export function durationMs(span: string): number {
  return parseDuration(span) ?? Number.NaN
}

/** Formats milliseconds as the shortest duration string. */
export function formatDuration(milliseconds: number): string {
  if (milliseconds === 0) return '0s'
  const [unit, size] = Object.entries(unitsMs).find(([, each]) => milliseconds % each === 0) ?? ['ms', 1]
  return `${milliseconds / size}${unit}`
}

/** Annotations for the JSON Schema, without undefined ones. */
function describe(
  description: string,
  extra: { default?: unknown; examples?: unknown },
): Record<string, unknown> {
  return {
    description,
    ...(extra.default === undefined ? {} : { default: extra.default }),
    ...(extra.examples === undefined ? {} : { examples: [extra.examples] }),
  }
}
