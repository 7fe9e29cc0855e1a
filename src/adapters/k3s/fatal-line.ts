import { orElse } from '../../core/model/or-else.ts'

/** A log entry's message or error, in quotes with escapes if it has spaces. */
const value = String.raw`("(?:[^"\\]|\\.)*"|\S+)`

/**
 * Log lines that explain why k3s exited, the most specific first. Later lines of a run are mostly consequences of the
 * first.
 */
const causes: readonly RegExp[] = [
  new RegExp(`level=error msg=${value}`),
  new RegExp(`level=fatal msg=${value}`),
  /^FATA\[\d+\] +(.+)$/,
  /^((?:panic|fatal error): .+)$/,
  new RegExp(`^E\\d{4} .*"command failed" err=${value}`),
  /^Error: (.+)$/,
  /^\S+\.service: Failed with result '(oom-kill|watchdog|core-dump)'/,
]

/** Of errors, only this one ends k3s: a part of it failed, and the rest stops. */
const shutdown = /^Shutdown request received: (.+)$/

/** What k3s logs repeatedly while it waits for a server. */
const waits = new RegExp(`msg=${value}`)
const waiting = /server is not ready: (.+)$/

/** Longest text: it is shown in one line. */
const lengthMax = 400

/** The log message that explains why a run of k3s exited; empty if there is none. */
export function fatalLineIn(run: string): string {
  const lines = run.split('\n')
  for (const cause of causes) {
    for (const line of lines) {
      const match = cause.exec(line)?.[1]
      if (match === undefined) continue
      const message = plain(match)
      if (cause !== causes[0]) return shorten(message.replace(/^Error: /, ''))
      const reason = shutdown.exec(message)?.[1]
      if (reason !== undefined) return shorten(plain(reason))
    }
  }
  return ''
}

/** What the current run of k3s last logged that it is waiting for; empty if nothing. */
export function complaintIn(run: string): string {
  const line = run.split('\n').findLast((each) => each.includes('server is not ready: ')) ?? ''
  return shorten(waiting.exec(plain(waits.exec(line)?.[1] ?? ''))?.[1] ?? '')
}

/** Without quotes and escapes, as Go writes them. */
function plain(text: string): string {
  if (!text.startsWith('"')) return text
  return orElse(() => String(JSON.parse(text)), text.slice(1, -1))
}

function shorten(text: string): string {
  const line = text.replaceAll(/\s+/g, ' ').trim()
  return line.length > lengthMax ? `${line.slice(0, lengthMax)}…` : line
}
