import type { ServiceUnit } from '../../core/ports.ts'

/** systemd notes each start in the journal of a unit. The plain supervisor writes the same line into its log. */
const startPattern = /^Starting .+\.\.\.$/

/** The log line that precedes the output of a run. */
export function startLine({ name, description }: ServiceUnit): string {
  return `Starting ${name}.service - ${description}...\n`
}

/** The last two runs in a log, the newest last. */
export function lastRuns(log: string): readonly string[] {
  const runs: string[][] = [[]]
  for (const line of log.split('\n')) {
    if (startPattern.test(line)) runs.push([])
    else if (line !== '') runs.at(-1)?.push(line)
  }
  // Anything before the first start line is the end of an earlier run.
  const known = runs[0]?.length === 0 ? runs.slice(1) : runs
  return known.slice(-2).map((lines) => lines.join('\n'))
}
