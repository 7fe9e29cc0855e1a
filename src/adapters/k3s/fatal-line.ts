/** A log entry's message or error, in quotes with escapes if it has spaces. */
const value = String.raw`("(?:[^"\\]|\\.)*"|\S+)`

/**
 * Lines that say why k3s ended, the most telling first. What follows the first such line of a run is mostly its
 * consequence.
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

/** What k3s says again and again while it waits for a server. */
const waits = new RegExp(`msg=${value}`)
const waiting = /server is not ready: (.+)$/

/** Longest text: it is shown in one line. */
const lengthMax = 400

/** Why a run of k3s ended, in its own words; empty if it did not say. */
export function fatalLineIn(run: string): string {
  const lines = run.split('\n')
  for (const cause of causes) {
    for (const line of lines) {
      const said = cause.exec(line)?.[1]
      if (said === undefined) continue
      const words = plain(said)
      if (cause !== causes[0]) return shorten(words.replace(/^Error: /, ''))
      const reason = shutdown.exec(words)?.[1]
      if (reason !== undefined) return shorten(plain(reason))
    }
  }
  return ''
}

/** What the present run of k3s last said that it waits for; empty: nothing. */
export function complaintIn(run: string): string {
  const line = run.split('\n').findLast((each) => each.includes('server is not ready: ')) ?? ''
  return shorten(waiting.exec(plain(waits.exec(line)?.[1] ?? ''))?.[1] ?? '')
}

/** Without quotes and escapes, as Go writes them. */
function plain(text: string): string {
  if (!text.startsWith('"')) return text
  try {
    return String(JSON.parse(text))
  } catch {
    return text.slice(1, -1)
  }
}

function shorten(text: string): string {
  const line = text.replaceAll(/\s+/g, ' ').trim()
  return line.length > lengthMax ? `${line.slice(0, lengthMax)}…` : line
}
