import { quoted } from '../../config/index.ts'

// The commands of `runcmd` share one shell, as cloud-init's do: `cd`, variables and functions of one hold for the next.
// The shell reports about each, so that a failure has its place, and the others run.

/** Begins a line of the report, which no program prints. */
const mark = '\x1Emuster'

/** What became of the commands, by their index. */
export interface SharedShellReport {
  /** What the commands wrote to stderr. */
  readonly output: string
  readonly failures: readonly { readonly index: number; readonly message: string }[]
}

/**
 * A script that runs these commands one after another. What a command starts is ended after `secondsMax`, and the next
 * command follows.
 */
export function sharedScript(commands: readonly (string | readonly string[])[], secondsMax: number): string {
  const report = (...words: readonly (number | string)[]): string =>
    `printf '\\036muster %s\\n' "${words.join(' ')}" >&2`
  return commands
    .map((command, index) => {
      const line = typeof command === 'string' ? command : command.map((word) => quoted(word)).join(' ')
      // In a session of its own, and not a child of this shell: a `wait` of a command must not wait for it.
      const guard = `sleep ${secondsMax}; ${report('late', index)}; pkill -TERM -P $$`
      return [
        `muster_guard=$(setsid /bin/sh -c ${quoted(guard).replace('$$', () => `'$$'`)} >/dev/null & echo $!)`,
        report('begin', index),
        // `command` keeps the shell alive if the text is no command at all.
        `command eval ${quoted(line)}`,
        report('end', index, '$?'),
        'kill -- "-$muster_guard" 2>/dev/null',
      ].join('\n')
    })
    .concat('true')
    .join('\n')
}

/** Reads what the shell wrote to stderr, and how it ended. */
export function readSharedReport(count: number, stderr: string, exitCode: number): SharedShellReport {
  const output: string[] = []
  const failures: { index: number; message: string }[] = []
  let running: number | undefined
  let isLate = false
  let lastOutput = ''
  for (const line of stderr.split('\n')) {
    const [, before = '', verb, place, status] =
      new RegExp(`^(.*)${mark} (begin|late|end) (\\d+) ?(\\d*)$`).exec(line) ?? []
    const text = verb === undefined ? line : before
    if (text !== '') output.push(text)
    if (text.trim() !== '') lastOutput = `: ${text.trim()}`
    if (verb === 'late') isLate = true
    if (verb === 'begin') [running, isLate, lastOutput] = [Number(place), false, '']
    if (verb !== 'end') continue
    running = undefined
    if (isLate) failures.push({ index: Number(place), message: 'the command timed out and was killed' })
    else if (status !== '0')
      failures.push({ index: Number(place), message: `the command exited with code ${status}${lastOutput}` })
  }
  if (running !== undefined) {
    const rest =
      running + 1 < count ? '; the remaining commands did not run, because they all share one shell' : ''
    if (exitCode !== 0 || rest !== '')
      failures.push({
        index: running,
        message: `the command exited the shell with code ${exitCode}${lastOutput}${rest}`,
      })
  }
  return { output: output.join('\n'), failures }
}
