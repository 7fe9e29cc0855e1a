import { type ExitCode, MusterError } from '../../errors/index.ts'
import type { GoalReport } from '../../lab/observe.ts'
import { plainText } from '../../terminal/log-line.ts'
import { usage } from '../arguments.ts'
import type { Flag, Invocation } from '../command.ts'

/** Flag of every command for a lab of hosts or machines: several can exist side by side. */
export const labNameFlag: Readonly<Record<'name', Flag>> = {
  name: { type: 'string', value: 'NAME', default: 'default', summary: 'name of the lab' },
}

/** The result of waiting for the hosts or machines of a lab, and what to print about it. */
export interface LabOutcome extends GoalReport {
  readonly goal: string
  readonly elapsedMs: number
  readonly timeoutMs: number
  /** `lab` or `vm`. */
  readonly group: string
  /** Suggestions for looking at the lab: a label and a command each. */
  readonly hints: () => readonly (readonly [what: string, command: string])[]
  /** The last log lines of a host. */
  readonly logTail: (name: string) => string
}

/** Refuses flags that only change a generated configuration, if `--config` names a file. Throws ERR_USAGE. */
export function refuseBesideConfig({ flags }: Invocation, names: readonly string[]): void {
  const name = names.find((each) => flags.text(each) !== undefined || flags.isSet(each))
  if (flags.text('config') !== undefined && name !== undefined)
    throw usage(`--${name} has no effect with --config: set it in the file`)
}

/** Prints the next steps. Throws ERR_NOT_READY or ERR_TIMEOUT if the goal was not reached. */
export function reportOutcome({ terminal, signal, flags }: Invocation, outcome: LabOutcome): ExitCode {
  const seconds = (outcome.elapsedMs / 1_000).toFixed(1)
  if (outcome.reached) {
    const hints = outcome.hints()
    const width = Math.max(...hints.map(([label]) => label.length))
    const lines = hints.map(([label, command]) => {
      const line = `  ${label.padEnd(width)}  ${command}`
      return line.length > (terminal.stderr.columns || Infinity)
        ? `  ${label}\n    ${command}\n`
        : `${line}\n`
    })
    const reached = outcome.goal === 'chartered' ? 'initial plan agreed' : outcome.goal
    terminal.stderr.write(`\n${reached} after ${seconds} s\n\nTry next:\n${lines.join('')}`)
    return 0
  }
  if (signal.aborted) {
    const spelled = spelledCommand(outcome.group, flags.text('name') ?? 'default')
    terminal.stderr.write(
      `\nThe lab keeps running. \`${spelled('status')}\` shows it, \`${spelled('down')}\` removes it.\n`,
    )
    return 1
  }
  const names = new Set(outcome.lacking.map((line) => line.split(':')[0] ?? ''))
  const legible = terminal.stderr.isTTY === true ? plainText : String
  const tails = [...names].map((name) => `--- last log lines of ${name}\n${legible(outcome.logTail(name))}\n`)
  terminal.stderr.write(`\n${tails.join('')}`)
  const why = outcome.failure === '' ? outcome.lacking.join('; ') : outcome.failure
  if (outcome.failure !== '') throw new MusterError('ERR_NOT_READY', { detail: why })
  throw new MusterError('ERR_TIMEOUT', { seconds: Math.round(outcome.timeoutMs / 1_000), detail: why })
}

/** How the command is called: in a checkout, there is no `muster` in the PATH. */
export function spelledMuster(): string {
  return process.env['npm_lifecycle_event'] === undefined ? 'muster' : 'npm run -s muster --'
}

/** Spells commands so that they work when pasted. */
export function spelledCommand(group: string, labName: string): (verb: string, rest?: string) => string {
  const suffix = labName === 'default' ? '' : ` --name ${labName}`
  return (verb, rest = '') => `${spelledMuster()} ${group} ${verb}${suffix}${rest}`
}
