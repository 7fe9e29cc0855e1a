import { constants, existsSync, fchmodSync, fchownSync, fstatSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { openFile } from '../../system/disposable.ts'
import { systemPaths } from '../model/layout.ts'
import { parse } from './accounts.ts'
import type { Action, Owner } from './actions.ts'
import type { Machine } from './machine.ts'
import type { Ids } from './rooted-files.ts'
import { exists, makeDirectory, readIfThere, under, writeLink, writeWhole } from './rooted-files.ts'
import { readSharedReport, sharedScript } from './shared-shell.ts'
import type { SharedShellReport } from './shared-shell.ts'

/** Time limit of a command, and of what follows from a file, such as the check of a large file system. */
const commandTimeoutMs = 300_000
/** Time limit of a condition. */
const conditionTimeoutMs = 60_000
/** Time limit for loading a module. */
const moduleTimeoutMs = 60_000

/** Applies one action. Throws with a readable message if it fails. `path` is where programs are searched for. */
export async function applyAction(
  machine: Machine,
  action: Exclude<Action, { kind: 'problem' }>,
  path: string = searchPath,
): Promise<void> {
  const { root } = machine
  switch (action.kind) {
    case 'file': {
      const ids = idsOf(root, action.owner)
      makeParentsInHome(root, action.path, ids)
      if (action.append === true && exists(root, action.path)) {
        append(under(root, action.path), action.content, { mode: action.mode, ids })
      } else writeWhole(root, action.path, action.content, { mode: action.mode ?? 0o644, ids })
      return
    }
    case 'directory':
      makeParentsInHome(root, action.path, idsOf(root, action.owner))
      makeDirectory(root, action.path, { mode: action.mode, ids: idsOf(root, action.owner) })
      return
    case 'hostname':
      writeKernel(root, '/proc/sys/kernel/hostname', action.name)
      return
    case 'kernel':
      writeKernel(root, parameterPath(action.name), action.value)
      return
    case 'module':
      await runLogged(machine, ['modprobe', ...action.words], moduleTimeoutMs, path)
      return
    case 'program':
      await runLogged(machine, action.argv, commandTimeoutMs, path)
      return
    case 'shell':
      await runLogged(machine, shellOfVariable, commandTimeoutMs, path, { [commandVariable]: action.command })
      return
    case 'link':
      writeLink(root, action.path, action.target)
      return
    case 'fetch': {
      const content = await machine.fetch(action.url, action.timeoutMs)
      makeParentsInHome(root, action.path, idsOf(root, action.owner))
      writeWhole(root, action.path, content, { mode: action.mode, ids: idsOf(root, action.owner) })
    }
  }
}

/** Creates the missing directories between a user's home and a path of that user, and gives them to the user. */
function makeParentsInHome(root: string, path: string, ids: Ids | undefined): void {
  if (ids === undefined || ids.uid === 0) return
  const users = [...parse(readIfThere(root, '/etc/passwd') ?? '').values()]
  const home = users.find((fields) => Number(fields[2]) === ids.uid)?.[5] ?? ''
  if (home === '') return
  const missing: string[] = []
  for (
    let each = dirname(resolve(path));
    each.startsWith(`${home}/`) && !exists(root, each);
    each = dirname(each)
  )
    missing.unshift(each)
  for (const directory of missing) makeDirectory(root, directory, { mode: 0o755, ids })
}

/** Appends to a file, but follows no link: in a user's directory, it may lead to another user's file. */
function append(
  path: string,
  content: string | Uint8Array,
  { mode, ids }: { readonly mode: number | undefined; readonly ids: Ids | undefined },
): void {
  const { O_APPEND, O_NOFOLLOW, O_WRONLY } = constants
  using file = openFile(path, O_WRONLY | O_APPEND | O_NOFOLLOW)
  writeFileSync(file.fd, content)
  // A change of the owner removes set-uid bits, so the mode comes after it.
  const before = fstatSync(file.fd).mode & 0o7777
  if (ids !== undefined) fchownSync(file.fd, ids.uid, ids.gid)
  fchmodSync(file.fd, mode ?? before)
}

/** Passes a command to the shell: everybody can read command lines, but only root the environment. */
export const commandVariable = 'MUSTER_COMMAND'
const shellOfVariable: readonly string[] = [
  '/bin/sh',
  '-c',
  `command=$${commandVariable}; unset ${commandVariable}; eval "$command"`,
]

/** Runs commands in one shell, and tells which of them failed. Throws if there is no shell. */
export async function runShared(
  machine: Machine,
  commands: readonly (string | readonly string[])[],
  path: string = searchPath,
): Promise<SharedShellReport['failures']> {
  const script = sharedScript(commands, commandTimeoutMs / 1_000)
  const environment = { PATH: path, HOME: '/root', [commandVariable]: script }
  // The script ends slow commands itself. This is for those that are no programs, such as an endless loop.
  const timeoutMs = (commands.length + 1) * commandTimeoutMs
  const { stdout, stderr, exitCode } = await machine.run(shellOfVariable, { timeoutMs, environment })
  const { output, failures } = readSharedReport(commands.length, stderr, exitCode)
  logLines(machine, `${stdout}${output}`)
  return failures
}

function logLines(machine: Machine, output: string): void {
  for (const line of output.split('\n')) if (line !== '') machine.say(`  ${line}`)
}

/** The exit code of a step's condition. */
export async function runCondition(machine: Machine, command: string): Promise<number> {
  const environment = { [commandVariable]: command }
  const { exitCode } = await machine.run(shellOfVariable, { timeoutMs: conditionTimeoutMs, environment })
  return exitCode
}

/** Runs a program, and prints its output line by line. Throws if it fails. */
async function runLogged(
  machine: Machine,
  argv: readonly string[],
  timeoutMs: number,
  path: string,
  variables: Readonly<Record<string, string>> = {},
): Promise<void> {
  const environment = { PATH: path, HOME: '/root', ...variables }
  const result = await machine.run(argv, { timeoutMs, environment })
  logLines(machine, `${result.stdout}${result.stderr}`)
  if (result.exitCode === 0) return
  const last = result.stderr.trim().split('\n').at(-1) ?? ''
  // Everybody can read the report, and a command may contain a password. Its place in the configuration identifies it.
  const shown = argv[0] === '/bin/sh' ? 'the command' : `\`${argv[0]}\``
  throw new Error(`${shown} exited with code ${result.exitCode}${last === '' ? '' : `: ${last}`}`)
}

/** Search path for programs. A unit's own PATH may lack some of these directories. */
const searchPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'

/** The search path of the early part of a boot. */
export const earlySearchPath: string = `${systemPaths.earlyPrograms}:${searchPath}`

/** Ids of an owner, from the account files below `root`, not from those of the system that this program runs on. */
export function idsOf(root: string, owner: Owner | undefined): Ids | undefined {
  if (owner === undefined) return undefined
  const users = parse(readIfThere(root, '/etc/passwd') ?? '')
  const user = owner.user === undefined ? 0 : (numberOf(owner.user) ?? field(users, owner.user, 2))
  if (user === undefined) throw new Error(`no such user: ${String(owner.user)}`)
  if (owner.group !== undefined) {
    const groups = parse(readIfThere(root, '/etc/group') ?? '')
    const group = numberOf(owner.group) ?? field(groups, owner.group, 2)
    if (group === undefined) throw new Error(`no such group: ${owner.group}`)
    return { uid: user, gid: group }
  }
  const line = [...users.values()].find((fields) => Number(fields[2]) === user)
  return { uid: user, gid: line === undefined ? user : Number(line[3]) }
}

function numberOf(value: string | number): number | undefined {
  return /^\d{1,10}$/.test(String(value)) ? Number(value) : undefined
}

function field(
  table: ReadonlyMap<string, readonly string[]>,
  key: string | number,
  index: number,
): number | undefined {
  const value = table.get(String(key))?.[index]
  return value === undefined ? undefined : Number(value)
}

/** `net.ipv4.ip_forward` or `net/ipv4/ip_forward`; a dot within a name is written as a slash, as sysctl(8) has it. */
function parameterPath(name: string): string {
  const first = /[./]/.exec(name)?.[0]
  const path = first === '.' ? name.replaceAll(/[./]/g, (sign) => (sign === '.' ? '/' : '.')) : name
  return `/proc/sys/${path}`
}

/** Writes a file of the kernel in place. Below another root it is a plain file, which is created if it is missing. */
function writeKernel(root: string, path: string, value: string): void {
  const file = under(root, path)
  if (root === '' && !existsSync(file)) throw new Error(`this kernel has no ${path}`)
  if (root !== '') mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, `${value}\n`)
}
