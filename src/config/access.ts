import type { MachineConfig } from './agent-config.ts'
import type { StageStep, StepFile } from './schema/stages.ts'
import type { User, WriteFile } from './schema/system.ts'
import { operatorKeyHere } from './exposure.ts'
import { operatorKeyPattern } from './secrets.ts'
import type { Statements } from './statements.ts'

// Warnings about access to a machine: keys and downloads that can be tampered with in transit, and passwords that can
// be guessed. They are not errors, because the configuration works as written.

type Path = readonly string[]

/** SSH keys that a configuration gives to a user, and the path of the list in the configuration. */
export interface KeyList {
  readonly path: Path
  readonly keys: readonly string[]
}

/** A step of a stage, with its path in the configuration. */
interface PlacedStep {
  readonly path: Path
  readonly step: StageStep
}

/** All lists of SSH keys. */
export function keyListsOf(machine: MachineConfig): readonly KeyList[] {
  const listOf = (path: Path, keys: readonly string[] | undefined): KeyList => ({ path, keys: keys ?? [] })
  const listOfUser = (path: Path, user: Partial<User> | undefined): KeyList =>
    listOf([...path, 'ssh_authorized_keys'], user?.ssh_authorized_keys)
  return [
    ...machine.users.map((user, index) => listOfUser(['users', String(index)], user)),
    listOf(['ssh_authorized_keys'], machine.sshAuthorizedKeys),
    ...stepsOf(machine).flatMap(({ step, path }) => [
      ...Object.entries(step.users ?? {}).map(([name, user]) => listOfUser([...path, 'users', name], user)),
      ...Object.entries(step.authorized_keys ?? {}).map(([name, keys]) =>
        listOf([...path, 'authorized_keys', name], keys),
      ),
    ]),
  ]
}

/** Users whose password works, with the path of each in the configuration. */
export function usersWithPassword(
  machine: MachineConfig,
): readonly { readonly name: string; readonly path: Path }[] {
  const all = [
    ...machine.users.map((user, index) => ({ name: user.name, user, path: ['users', String(index)] })),
    ...stepsOf(machine).flatMap(({ step, path }) =>
      Object.entries(step.users ?? {}).map(([name, user]) => ({
        name,
        user,
        path: [...path, 'users', name],
      })),
    ),
  ]
  return all.filter(({ user }) => {
    const { passwd, lock_passwd: isLocked } = user ?? {}
    return passwd !== undefined && isLocked !== true && !/^[*!]/.test(passwd)
  })
}

/** Warns about settings that could give access to anyone besides the configured users. */
export function warnOfAccess(machine: MachineConfig, statements: Statements): void {
  const warn = (path: Path, message: string, suggestion: string): void =>
    statements.report.warning(statements.keyAt(path), path.join('.'), message, suggestion)
  for (const { path, keys } of keyListsOf(machine))
    for (const [index, key] of keys.entries())
      if (isPlainHttp(key))
        warn([...path, String(index)], keyByHttp, 'Use https://, `github:NAME`, or the key itself.')
  for (const { path, step } of stepsOf(machine))
    for (const [index, { url }] of (step.downloads ?? []).entries())
      if (isPlainHttp(url)) warn([...path, 'downloads', String(index), 'url'], fileByHttp, 'Use https://.')
  for (const { path, command } of commandsOf(machine))
    if (fetchesByHttp(command)) warn(path, fileByHttp, 'Use https://, or verify a checksum.')
  for (const { path, file } of filesOf(machine)) {
    // A key in plain text is found by `warnOfExposure`; only encoded files need this check.
    const isHidden = /^(b64|base64)$/.test(file.encoding ?? '')
    if (isHidden && operatorKeyPattern.test(Buffer.from(file.content ?? '', 'base64').toString('latin1')))
      warn([...path, 'content'], `contains ${operatorKeyHere}`, 'Remove the file.')
  }
  const [first, ...others] = usersWithPassword(machine).filter(({ name }) => name !== 'root')
  if (first !== undefined && machine.sshPasswords !== false && !refusesPasswords(machine)) {
    const who = others.length === 0 ? `\`${first.name}\`` : `\`${first.name}\` and ${others.length} more`
    const message = `SSH accepts the password of ${who}, which exposes it to brute-force attacks`
    warn([...first.path, 'passwd'], message, 'Set `ssh_pwauth: false`. Passwords still work on the console.')
  }
}

const keyByHttp = 'is fetched over plain HTTP, so an attacker on the network can substitute their own key'
const fileByHttp = 'is fetched over plain HTTP, so an attacker on the network can tamper with it'

function isPlainHttp(text: string): boolean {
  return /^\s*http:\/\//i.test(text)
}

/** Whether a command gets a file by plain HTTP from another machine, and compares no checksum or signature. */
function fetchesByHttp(command: string): boolean {
  const isFetched = /\b(curl|wget)\b.*\bhttp:\/\/(?!localhost\b|127\.|\[::1\])/is.test(command)
  return isFetched && !/\b(sha\d+sum|gpgv?|cosign|openssl)\b/.test(command)
}

/** Whether a file of the configuration already tells sshd to accept no passwords. */
function refusesPasswords(machine: MachineConfig): boolean {
  return filesOf(machine).some(
    ({ file: { path, content } }) =>
      path.startsWith('/etc/ssh/sshd_config') && /^\s*PasswordAuthentication\s+no\b/im.test(content ?? ''),
  )
}

function filesOf(
  machine: MachineConfig,
): readonly { readonly path: Path; readonly file: WriteFile | StepFile }[] {
  const placed = (
    files: readonly (WriteFile | StepFile)[],
    path: Path,
  ): { path: Path; file: WriteFile | StepFile }[] =>
    files.map((file, index) => ({ path: [...path, String(index)], file }))
  return [
    ...placed(machine.writeFiles, ['write_files']),
    ...stepsOf(machine).flatMap(({ step, path }) => placed(step.files ?? [], [...path, 'files'])),
  ]
}

function commandsOf(machine: MachineConfig): readonly { readonly path: Path; readonly command: string }[] {
  const placed = (commands: MachineConfig['runCommands'], path: Path): { path: Path; command: string }[] =>
    commands.map((command, index) => ({
      path: [...path, String(index)],
      command: [command].flat().join(' '),
    }))
  return [
    ...placed(machine.runCommands, ['runcmd']),
    ...stepsOf(machine).flatMap(({ step, path }) => placed(step.commands ?? [], [...path, 'commands'])),
  ]
}

function stepsOf({ stages }: MachineConfig): readonly PlacedStep[] {
  return Object.entries(stages).flatMap(([stage, steps]) =>
    steps.map((step, index) => ({ step, path: ['stages', stage, String(index)] })),
  )
}
