import type { Action } from './actions.ts'
import { problem, warning } from './actions.ts'
import { faultOfKeys, isSampleAccount, keyLines } from './public-key.ts'

/** Where keys of a user are fetched from: `github:NAME`, `gitlab:NAME` or an address. */
export interface RemoteKeys {
  readonly user: string
  /** As the configuration has it. The kept copy is named after it. */
  readonly form: string
  readonly url: string
}

/** Keys that a configuration gives one user. */
export interface UserKeys {
  readonly user: string
  readonly keys: readonly string[]
}

/**
 * Directory where sshd looks for keys from the configuration, with one file for each user. It belongs to root: in a
 * home directory, the user could place a link and make root write anywhere.
 */
export const keysDirectory = '/etc/ssh/authorized_keys.d'

/** What `planKeys` has to know of the machine. */
export interface KeysSituation {
  readonly hasUser: (user: string) => boolean
  /** Keys of a remote form as they were last fetched; undefined if they never were. */
  readonly kept: (form: string) => string | undefined
}

const hosts: Readonly<Record<string, (name: string) => string>> = {
  github: (name) => `https://github.com/${name}.keys`,
  gitlab: (name) => `https://gitlab.com/${name}.keys`,
}

/** Keys that have to be fetched, because they are not in the configuration itself. */
export function remoteKeys(wanted: readonly UserKeys[]): readonly RemoteKeys[] {
  return wanted.flatMap(({ user, keys }) =>
    keys.flatMap((key) => {
      const url = urlOf(key)
      return url === undefined ? [] : [{ user, form: key.trim(), url }]
    }),
  )
}

/**
 * The whole file of keys of each user: keys from the configuration, and those fetched earlier. Keys that were never
 * fetched cause a warning until the network stage has fetched them. Without internet access, the warning stays.
 */
export function planKeys(
  wanted: readonly UserKeys[],
  situation: KeysSituation,
  where: string,
): readonly Action[] {
  const byUser = new Map<string, string[]>()
  for (const { user, keys } of wanted) byUser.set(user, [...(byUser.get(user) ?? []), ...keys])
  return [...byUser].flatMap(([user, keys]): Action[] => {
    if (!situation.hasUser(user)) return [problem(where, `keys for ${user}: no such user`)]
    const problems: Action[] = []
    const lines = keys.flatMap((key) => {
      if (urlOf(key) === undefined) {
        const fault = faultOfKeys(key)
        if (fault !== undefined) problems.push(warning(where, `a key of ${user} ${fault.message}`))
        return keyLines(key)
      }
      const kept = situation.kept(key.trim())
      if (kept === undefined) {
        problems.push(
          warning(
            where,
            `keys of ${user}: ${key.trim()} has not been fetched yet, which needs internet access. Only the other keys work until then`,
          ),
        )
      }
      return (kept ?? '').split('\n').filter(isKey)
    })
    const content = [...new Set(lines.filter(Boolean))].map((line) => `${line}\n`).join('')
    if (content === '') return problems
    // sshd reads this file as the user.
    return [
      ...problems,
      { kind: 'file', reason: where, path: `${keysDirectory}/${user}`, content, mode: 0o644 },
    ]
  })
}

/** Whether a line is a public key, with or without options before it. */
export function isKey(line: string): boolean {
  return /(^|\s)(ssh-(ed25519|rsa|dss)|ecdsa-sha2-\S+|sk-(ssh|ecdsa)-\S+) [A-Za-z0-9+/=]{16,}/.test(line)
}

function urlOf(key: string): string | undefined {
  if (isSampleAccount(key)) return undefined
  const form = /^(\w+):([A-Za-z0-9][\w.-]*)$/.exec(key.trim())
  if (form !== null) return hosts[form[1]!]?.(form[2]!)
  return /^https?:\/\/\S+$/.test(key.trim()) ? key.trim() : undefined
}
