import type { SiteFolder } from '../client/folder/site-folder.ts'
import { type ExitCode, MusterError } from '../errors/index.ts'
import { closeClientOf } from './agent-access.ts'
import { findCommand, parseCommand, takeHost, usage } from './arguments.ts'
import { type Command, type Invocation, type Terminal } from './command.ts'
import { commands, sections } from './commands.ts'
import { commandHelp, fittedHelp, overview } from './help.ts'
import { unknownOutcome } from './outcome.ts'
import { isForSite, nodeNameOf } from './site-access.ts'
import { siteOf, usesSite } from './site-defaults.ts'
import { folded } from '../terminal/table.ts'
import { describeErrno } from '../errors/errno.ts'

/** Runs one command line and returns its exit code. Never throws: errors are printed to stderr. */
export async function runCommandLine(
  commandLine: readonly string[],
  terminal: Terminal,
  signal: AbortSignal,
): Promise<ExitCode> {
  let commandName = 'COMMAND'
  try {
    const { hosts, rest: argv } = takeHost(commandLine)
    const spelled = argv[0] === '--version' || argv[0] === '-V' ? ['version', ...argv.slice(1)] : argv
    const words = spelled[0] === 'help' ? [...spelled.slice(1), '--help'] : spelled
    const found = findCommand(commands, words)
    if (found === undefined) {
      const group = words.filter((word) => !word.startsWith('-'))
      refuseStrayFlags(words)
      const wantsHelp = words.includes('--help') || words.includes('-h')
      // A missing command is a usage error, so the overview goes to stderr.
      const stream = wantsHelp ? terminal.stdout : terminal.stderr
      stream.write(fittedHelp(overview(sections, group), stream.columns))
      return wantsHelp ? 0 : 2
    }
    commandName = found.command.path.join(' ')
    const namesHost =
      found.command.subject !== undefined && Boolean(hosts[0] ?? terminal.environment['MUSTER_HOST'])
    const site = usesSite(found.command, namesHost) ? siteOf(terminal) : undefined
    const { words: given, flags } = parseCommand(
      found.command,
      found.rest,
      commands,
      hosts.length === 0 ? site : undefined,
    )
    if (flags.isSet('help')) {
      terminal.stdout.write(fittedHelp(commandHelp(found.command), terminal.stdout.columns))
      return 0
    }
    const invocation = { line: {}, command: found.command, words: given, flags, terminal, signal, commands }
    if (flags.text('root') === '' && [...destructive, 'install'].includes(found.command.path.join(' ')))
      throw usage('--root needs a value (DIR)')
    if (hosts.length > 1 && !found.command.takesHosts) throw usage('--host is given twice')
    if (hosts.length > 1) return await runCommand({ ...invocation, hosts }, site)
    const host = hostOf(found.command, given, hosts[0], terminal)
    return await runCommand({ ...invocation, ...(host !== undefined && { host }) }, site, (each) =>
      dispatch(each, [...found.command.path, ...found.rest]),
    )
  } catch (error) {
    return report(error, terminal, commandName)
  }
}

/** Runs a command here or, as `argv`, on the machine that it is about. */
async function dispatch(invocation: Invocation, argv: readonly string[]): Promise<ExitCode> {
  const { command, host } = invocation
  const site = isForSite(invocation) ? invocation.site : undefined
  if (site !== undefined && host === undefined && command.isPerNode) {
    const { askForNode } = await import('./site-node.ts')
    return dispatch({ ...invocation, host: await askForNode(invocation, site) }, argv)
  }
  if (host === undefined || command.subject === 'agent') return runHere(invocation)
  if (site === undefined) return (await import('./remote.ts')).runRemote(host, invocation, argv)
  const { runOnNode } = await import('./site-node.ts')
  return runOnNode(invocation, site, nodeNameOf(host), argv)
}

async function runHere(invocation: Invocation): Promise<ExitCode> {
  return (await invocation.command.run(invocation)) ?? 0
}

/** Runs a command, in a site folder if there is one, and closes the connections that it has opened. */
async function runCommand(
  invocation: Invocation,
  site: SiteFolder | undefined,
  run: (invocation: Invocation) => Promise<ExitCode> = runHere,
): Promise<ExitCode> {
  const { host, signal } = invocation
  try {
    if (site === undefined) return await run(invocation)
    return await (await import('./site-run.ts')).runInSite(invocation, site, run)
  } catch (error) {
    const pending = unknownOutcome(invocation, error)
    if (pending !== undefined) throw pending
    // The client rejects with the signal's reason. ^C also kills ssh, whose failure would only confuse.
    if (signal.aborted && (error === signal.reason || host !== undefined)) return 1
    throw error
  } finally {
    await closeClientOf(invocation)
  }
}

/** Commands that must not fall back to this machine because a variable was not set. */
const destructive: readonly string[] = ['machine reset', 'node leave']

/**
 * The remote machine that a command is for: `--host`, or $MUSTER_HOST where it makes sense. Throws ERR_USAGE for a command
 * that is about this computer or its files.
 */
function hostOf(
  { path, subject, isPerNode }: Command,
  words: readonly string[],
  named: string | undefined,
  { environment }: Terminal,
): string | undefined {
  const isLocal = subject === undefined || (subject === 'machine' && words.length > 0 && !isPerNode)
  if (named === undefined && environment['MUSTER_HOST'] === '' && destructive.includes(path.join(' ')))
    throw usage('MUSTER_HOST is empty: name a machine, or unset it to mean this one')
  if (!isLocal) return named ?? (environment['MUSTER_HOST'] || undefined)
  if (named === undefined) return undefined
  const call = ['muster', ...path, ...words].join(' ')
  throw usage(`\`${call}\` is about this computer or its files: leave out --host`)
}

/** Prints an error and what to do about it. Returns the exit code. */
export function report(thrown: unknown, terminal: Terminal, commandName = 'COMMAND'): ExitCode {
  const error = fileError(thrown) ?? thrown
  if (isCoded(error)) {
    const hint = error.hint.replace('muster COMMAND --help', `muster ${commandName} --help`)
    const { columns } = terminal.stderr
    terminal.stderr.write(`${folded(`muster: ${error.message}`, columns, 8)}\n`)
    // A usage error explains itself. The other codes help to find the error in docs/reference/errors.md.
    const code = error.code === 'ERR_USAGE' ? '' : ` (${error.code})`
    if (hint !== '') terminal.stderr.write(`        ${folded(`${hint}${code}`, columns && columns - 8, 8)}\n`)
    return error.exitCode
  }
  // This is a bug in muster: print the stack for the report.
  terminal.stderr.write(
    `muster: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`,
  )
  return 1
}

/** A full disk or another user's file can stop any command, and is not a bug. */
function fileError(error: unknown): MusterError | undefined {
  if (!(error instanceof Error)) return undefined
  const { code = '', path, syscall = '' } = error as NodeJS.ErrnoException
  if (['ENOSPC', 'EDQUOT'].includes(code))
    return new MusterError('ERR_FILE_SPACE', { path: path ?? 'a file' })
  const isRefused = ['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EISDIR'].includes(code) || syscall === 'mkdir'
  if (!isRefused || path === undefined) return undefined
  return new MusterError('ERR_FILE_ACCESS', { path, detail: describeErrno(error) })
}

/** Whether this is a `MusterError` or an `AgentError`, which have the same fields. */
function isCoded(
  error: unknown,
): error is Error & { readonly code: string; readonly hint: string; readonly exitCode: ExitCode } {
  return error instanceof Error && 'code' in error && 'hint' in error && 'exitCode' in error
}

function refuseStrayFlags(words: readonly string[]): void {
  const stray = words.find((word) => word.startsWith('-') && word !== '--help' && word !== '-h')
  if (stray !== undefined)
    throw new MusterError('ERR_USAGE', { detail: `${stray} must come after a command` })
}
