import type { User } from '../../config/index.ts'
import { listOf, parse, planAccounts } from './accounts.ts'
import type { AccountFiles, AccountsEnvironment } from './accounts.ts'
import type { Action } from './actions.ts'
import { problem, warning } from './actions.ts'
import { isHashed } from './password.ts'

/** The account files, with their modes. */
const accountPaths: Readonly<Record<keyof AccountFiles, { readonly path: string; readonly mode: number }>> = {
  passwd: { path: '/etc/passwd', mode: 0o644 },
  group: { path: '/etc/group', mode: 0o644 },
  shadow: { path: '/etc/shadow', mode: 0o640 },
  gshadow: { path: '/etc/gshadow', mode: 0o640 },
}

/** What `planUsers` has to know of the machine. */
export interface AccountsSituation extends AccountsEnvironment {
  readonly files: AccountFiles
}

/**
 * Plans users: account files, home directories and sudo rules. `planKeys` plans their keys. As on Kairos, the group
 * `admin` can do everything without a password.
 */
export function planUsers(
  users: readonly User[],
  situation: AccountsSituation,
  where = 'users',
): readonly Action[] {
  if (users.length === 0) return []
  const plan = planAccounts(situation.files, users, situation)
  const clear = users.filter(({ passwd }) => passwd !== undefined && !isHashed(passwd))
  return [
    ...plan.problems.map(({ user, message, severity }): Action => ({
      kind: 'problem',
      reason: `${where}.${users.findLastIndex(({ name }) => name === user)}`,
      message: `user ${/^[\w.-]+$/.test(user) ? user : JSON.stringify(user)} ${message}`,
      severity,
    })),
    ...clear.map(({ name }) =>
      warning(
        where,
        `the password of ${name} is in clear text in the configuration: use a hash instead (\`openssl passwd -6\`)`,
      ),
    ),
    ...writeAccounts(situation.files, plan.files, where),
    ...plan.homes.map(({ user, path }): Action => ({
      kind: 'directory',
      reason: `${where}: home of ${user}`,
      path,
      mode: 0o750,
      owner: { user },
    })),
    ...planSudo(users, where),
  ]
}

/**
 * `ssh_pwauth:`. sshd uses the first value that it reads, so this file comes first in the alphabet. Passwords on the
 * console are not its business.
 */
export function planSshPasswords(areAllowed: boolean | undefined): readonly Action[] {
  if (areAllowed === undefined) return []
  // The second way asks for the password through PAM.
  const content = areAllowed
    ? 'PasswordAuthentication yes\n'
    : 'PasswordAuthentication no\nKbdInteractiveAuthentication no\n'
  const path = '/etc/ssh/sshd_config.d/00-muster-passwords.conf'
  return [{ kind: 'file', reason: 'ssh_pwauth', path, content, mode: 0o644 }]
}

/** Writes the account files that have changed. */
export function writeAccounts(before: AccountFiles, after: AccountFiles, reason: string): readonly Action[] {
  return (Object.keys(accountPaths) as (keyof AccountFiles)[]).flatMap((key): Action[] => {
    if (before[key] === after[key]) return []
    const { path, mode } = accountPaths[key]
    const isSecret = key === 'shadow' || key === 'gshadow'
    // Fedora and its relatives have no group that reads the passwords.
    const secret = parse(after.group).has('shadow')
      ? { owner: { user: 0, group: 'shadow' } }
      : { mode: 0o600 }
    return [{ kind: 'file', reason, path, content: after[key], mode, ...(isSecret && secret) }]
  })
}

/** Reads the account files. */
export function readAccounts(read: (path: string) => string): AccountFiles {
  return {
    passwd: read(accountPaths.passwd.path),
    group: read(accountPaths.group.path),
    shadow: read(accountPaths.shadow.path),
    gshadow: read(accountPaths.gshadow.path),
  }
}

function planSudo(users: readonly User[], where: string): readonly Action[] {
  const rules = users.flatMap(({ name, sudo }, index) => {
    const list = typeof sudo === 'string' ? [sudo] : sudo === false ? [] : (sudo ?? [])
    return list.filter((rule) => !/^(false|null|)$/i.test(rule.trim())).map((rule) => ({ name, rule, index }))
  })
  // A line that sudo cannot read makes it refuse everybody.
  const bad = rules.filter(({ rule }) => /[\n\0]/.test(rule) || !rule.includes('='))
  const good = rules.filter((rule) => !bad.includes(rule))
  const admins = users.some(({ groups }) => listOf(groups).includes('admin'))
  const lines = [
    ...(admins ? ['%admin ALL=(ALL) NOPASSWD: ALL'] : []),
    ...good.map(({ name, rule }) => `${name} ${rule}`),
  ]
  return [
    ...bad.map(({ name, rule, index }) =>
      problem(`${where}.${index}`, `user ${name}: ${JSON.stringify(rule)} is not a valid sudo rule`),
    ),
    ...(lines.length === 0
      ? []
      : [
          {
            kind: 'file',
            reason: `${where}: sudo`,
            path: `/etc/sudoers.d/90-muster-${where.replaceAll(/[^\w-]/g, '-')}`,
            content: lines.map((line) => `${line}\n`).join(''),
            mode: 0o440,
          } as const,
        ]),
  ]
}
