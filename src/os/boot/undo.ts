import { cpSync, lstatSync, rmSync } from 'node:fs'
import type { User } from '../../config/index.ts'
import { persistentPaths, systemPaths } from '../model/layout.ts'
import { parse } from './accounts.ts'
import type { Action } from './actions.ts'
import type { UserKeys } from './plan-keys.ts'
import { exists, makeDirectory, under } from './rooted-files.ts'

// What a reboot takes away, for a change in the running system.

/** Returns the files that only the earlier plan writes to the state of the image. Those on the disk outlast a boot too. */
export function restoreLeftovers(root: string, earlier: readonly Action[], later: readonly Action[]): void {
  const pathsOf = (actions: readonly Action[]): Set<string> =>
    new Set(actions.flatMap((action) => (action.kind === 'file' ? action.path : [])))
  for (const path of pathsOf(earlier).difference(pathsOf(later))) {
    if (persistentPaths.some((directory) => path.startsWith(`${directory}/`))) continue
    const original = `${systemPaths.image}${path}`
    if (exists(root, original)) cpSync(under(root, original), under(root, path))
    else rmSync(under(root, path), { force: true })
  }
}

/** Gives the homes that no user has any more to root. Otherwise the next user with that id could read them. */
export function closeHomes(root: string, before: Logins, after: Logins): void {
  const [earlier, later] = [parse(before.passwd), parse(after.passwd)]
  const used = new Set([...later.values()].map((fields) => fields[5]))
  for (const { name } of before.users) {
    const [, , uid, , , home = ''] = earlier.get(name) ?? []
    const found = used.has(home) ? undefined : lstatSync(under(root, home), { throwIfNoEntry: false })
    if (found?.isDirectory() && uid !== '0' && found.uid === Number(uid))
      makeDirectory(root, home, { mode: 0o700, ids: { uid: 0, gid: 0 } })
  }
}

export interface Logins {
  readonly users: readonly User[]
  readonly keys: readonly UserKeys[]
  /** The text of /etc/passwd. */
  readonly passwd: string
}

/** The ids of the users whose open sessions could keep something that they have lost: a key, a right, or that id. */
export function endedLogins(before: Logins, after: Logins): readonly string[] {
  const [earlier, later] = [parse(before.passwd), parse(after.passwd)]
  const settingsOf = ({ users }: Logins, name: string): string =>
    JSON.stringify(
      users.filter((user) => user.name === name).map((user) => ({ ...user, ssh_authorized_keys: 0 })),
    )
  const keysOf = ({ keys }: Logins, name: string): Set<string> =>
    new Set(keys.flatMap((each) => (each.user === name ? each.keys : [])))
  const names = new Set([...before.users.map(({ name }) => name), ...before.keys.map(({ user }) => user)])
  return [...names].flatMap((name) => {
    const uid = earlier.get(name)?.[2]
    const isSame = uid === later.get(name)?.[2] && settingsOf(before, name) === settingsOf(after, name)
    return isSame && keysOf(before, name).isSubsetOf(keysOf(after, name)) ? [] : (uid ?? [])
  })
}
