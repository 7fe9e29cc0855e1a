import type { IncomingMessage } from 'node:http'

// What a server says when it does not serve a request: why, and when to come back.

const bodyBytesMax = 16 * 1_024
const reasonLengthMax = 200

/** The status is known already, so a body that stalls is not worth a long wait. */
const bodyMsMax = 5_000

/** A response other than the expected one. */
export class Refusal extends Error {
  readonly status: number
  /** From `Retry-After`. */
  readonly afterMs: number | undefined

  constructor(text: string, { statusCode = 0, headers }: Pick<IncomingMessage, 'statusCode' | 'headers'>) {
    super(text)
    const header = headers['retry-after'] ?? ''
    // A date is on the server's clock.
    const nowMs = Date.parse(headers.date ?? '') || Date.now()
    const afterMs = /^[\d.]+$/.test(header) ? Number(header) * 1_000 : Date.parse(header) - nowMs
    this.status = statusCode
    this.afterMs = Number.isNaN(afterMs) ? undefined : Math.max(0, afterMs)
  }
}

/** A server must not stop backups or upgrades for longer. */
const askedMsMax = 3_600_000

/** How long a loop must pause after this error, or its cause, because of `Retry-After`. */
export function askedPauseMs(error: unknown): number {
  if (error instanceof Refusal) return Math.min(error.afterMs ?? 0, askedMsMax)
  return error instanceof Error ? askedPauseMs(error.cause) : 0
}

/** Consumes a response, and returns the beginning of its body. */
export async function bodyStart(response: IncomingMessage): Promise<string> {
  const timer = setTimeout(() => response.destroy(), bodyMsMax)
  let text = ''
  try {
    for await (const part of response) if ((text += String(part)).length > bodyBytesMax) break
  } catch {
    // What has arrived may say enough.
  }
  clearTimeout(timer)
  return text.slice(0, bodyBytesMax)
}

/**
 * The server's own words in a body of JSON, XML, HTML or text, as ` (REASON)`; empty if there are none.
 * @param secrets left out, in case the server repeats them
 */
export function reasonIn(body: string, secrets: readonly string[] = []): string {
  let text = wordsOfJson(body) ?? wordsOfMarkup(body)
  for (const secret of secrets.filter(Boolean)) text = text.replaceAll(secret, '...')
  const line = printable(text.replaceAll(/\?\S+=\S+|(?<=\/\/)[^\s/]*@/g, '')).replace(/\.$/, '')
  return line === '' ? '' : ` (${line})`
}

/** A stranger's text as one short line that is safe for a terminal. */
export function printable(text: string): string {
  return text
    .replaceAll(/[^!-~]+/g, ' ')
    .trim()
    .slice(0, reasonLengthMax)
}

/** Undefined if the body is not JSON. Registries, OAuth and GitHub each have their own fields. */
function wordsOfJson(body: string): string | undefined {
  const texts = new Set<string>()
  try {
    JSON.parse(body, (key, value: unknown) => {
      if (/^(errors?|error_description|message|details?|reason)$/i.test(key))
        for (const each of [value].flat()) if (typeof each === 'string' && each !== '') texts.add(each)
      return value
    })
    return [...texts].join(': ')
  } catch {
    return undefined
  }
}

function wordsOfMarkup(body: string): string {
  // The other fields of S3's errors repeat the request, with its credentials.
  const text = body.includes('<Code>') ? (/<Message>([^<]*)/.exec(body)?.[1] ?? '') : body
  return text
    .replaceAll(/<(style|script)\b[^]*?(<\/\1>|$)|<[^<>]*>/gi, ' ')
    .replaceAll(/&(apos|quot|#3[49]);/g, "'")
    .replaceAll('&amp;', '&')
    .replaceAll('&nbsp;', ' ')
}
