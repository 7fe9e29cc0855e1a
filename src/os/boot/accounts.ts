import { isHashed } from './password.ts'

/** Contents of the account files. */
export interface AccountFiles {
  readonly passwd: string
  readonly group: string
  readonly shadow: string
  /** Empty: the system has none, and gets none. */
  readonly gshadow: string
}

/** A user as a configuration wants it. What is undefined stays as it is, or gets its default. */
export interface WantedUser {
  readonly name: string
  readonly gecos?: string | undefined
  readonly homedir?: string | undefined
  readonly groups?: string | readonly string[] | undefined
  readonly primary_group?: string | undefined
  readonly lock_passwd?: boolean | undefined
  readonly no_create_home?: boolean | undefined
  readonly no_user_group?: boolean | undefined
  readonly passwd?: string | undefined
  readonly shell?: string | undefined
  readonly system?: boolean | undefined
  readonly uid?: string | number | undefined
}

/** A home directory that has to exist. */
export interface Home {
  readonly user: string
  readonly path: string
}

export interface AccountsPlan {
  readonly files: AccountFiles
  readonly homes: readonly Home[]
  readonly problems: readonly AccountProblem[]
}

/** A setting that cannot be applied, with the reason. */
export interface AccountProblem {
  readonly user: string
  readonly message: string
  /** `warning`: something else takes its place. */
  readonly severity: 'error' | 'warning'
}

/** What has to be known of the machine to create users. */
export interface AccountsEnvironment {
  readonly hash: (password: string) => string
  /** Whether the machine has a program, or will have it when the configuration is applied. */
  readonly hasProgram: (path: string) => boolean
}

interface Tables {
  readonly passwd: Map<string, string[]>
  readonly group: Map<string, string[]>
  readonly shadow: Map<string, string[]>
}

const defaultShell = '/bin/bash'

/** First id of ordinary users and last id of system users, as on Debian. */
const firstPersonId = 1_000
const lastSystemId = 999

/**
 * Adds these users to the account files, in this order. The same files and users always give the same ids. An existing
 * user keeps what is undefined here. As on Kairos, but not cloud-init, passwords work without `lock_passwd: false`.
 */
export function planAccounts(
  files: AccountFiles,
  users: readonly WantedUser[],
  environment: AccountsEnvironment,
): AccountsPlan {
  const tables: Tables = {
    passwd: parse(files.passwd),
    group: parse(files.group),
    shadow: parse(files.shadow),
  }
  const homes: Home[] = []
  const problems: AccountProblem[] = []
  const sound = users.filter((user) => {
    const fault = faultOf(user)
    if (fault !== undefined)
      problems.push({ user: user.name, message: `was not created: ${fault}`, severity: 'error' })
    return fault === undefined
  })
  const wanted = oneOfEachName(sound)
  const reserved = new Set(
    wanted.flatMap(({ uid }) => (uid === undefined || uid === '' ? [] : [Number(uid)])),
  )
  for (const user of wanted) addUser(tables, user, reserved, environment, homes, problems)
  return {
    files: {
      passwd: format(tables.passwd),
      group: format(tables.group),
      shadow: format(tables.shadow),
      gshadow: withGroups(files.gshadow, tables.group),
    },
    homes,
    problems,
  }
}

/** Merges users with the same name from several files. Later settings take precedence; groups are joined. */
function oneOfEachName(users: readonly WantedUser[]): readonly WantedUser[] {
  const byName = new Map<string, WantedUser>()
  for (const user of users) {
    const previous = byName.get(user.name)
    const defined = Object.fromEntries(Object.entries(user).filter(([, value]) => value !== undefined))
    const groups = [...listOf(previous?.groups), ...listOf(user.groups)]
    byName.set(user.name, { ...previous, ...defined, name: user.name, groups })
  }
  return [...byName.values()]
}

/** Updates gshadow: it has a line for each group, with the same members. */
function withGroups(gshadow: string, groups: ReadonlyMap<string, readonly string[]>): string {
  if (gshadow === '') return ''
  const table = parse(gshadow)
  for (const [name, [, , , members = '']] of groups) {
    const [, password = '!', administrators = ''] = table.get(name) ?? []
    table.set(name, [name, password, administrators, members])
  }
  return format(table)
}

function addUser(
  tables: Tables,
  user: WantedUser,
  reserved: ReadonlySet<number>,
  { hash, hasProgram }: AccountsEnvironment,
  homes: Home[],
  problems: AccountProblem[],
): void {
  const { name } = user
  const report = (message: string, severity: AccountProblem['severity'] = 'error'): void =>
    void problems.push({ user: name, message, severity })
  const held = tables.passwd.get(name)
  const wantedUid = user.uid === undefined || user.uid === '' ? undefined : Number(user.uid)
  const owner = [...tables.passwd].find(([, line]) => Number(line[2]) === wantedUid)?.[0]
  const given = owner === undefined ? wantedUid : undefined
  const uid = held?.[2] ?? String(given ?? freeId(tables.passwd, user.system === true, reserved))
  if (held !== undefined && wantedUid !== undefined && Number(uid) !== wantedUid)
    report(`keeps uid ${uid}, which is set by the image`)
  else if (owner !== undefined && owner !== name)
    // Two names with the same uid are the same user, and would share all permissions.
    report(`gets uid ${uid}, because ${wantedUid} belongs to ${owner}`)
  const ownGroup = user.no_user_group === true ? 'users' : name
  const primary = user.primary_group ?? (held === undefined ? ownGroup : undefined)
  const gid =
    primary === undefined
      ? held![3]!
      : groupId(tables, primary, primary === name ? Number(uid) : undefined, user.system === true)
  const home = user.homedir ?? held?.[5] ?? (uid === '0' ? '/root' : `/home/${name}`)
  const usual = held?.[6] ?? (user.system === true ? '/usr/sbin/nologin' : defaultShell)
  // sshd refuses a user whose shell is missing.
  const lacksShell = user.shell !== undefined && !hasProgram(user.shell)
  if (lacksShell) report(`gets the shell ${defaultShell}: ${user.shell} is not installed`, 'warning')
  const shell = lacksShell ? defaultShell : (user.shell ?? usual)
  tables.passwd.set(name, [name, 'x', uid, gid, user.gecos ?? held?.[4] ?? '', home, shell])
  tables.shadow.set(name, shadowLine(tables.shadow.get(name), user, hash))
  for (const wanted of listOf(user.groups)) {
    const group = nameOfGroup(tables, wanted)
    if (group === undefined) report(`was not added to group ${wanted}: no group has this gid`)
    if (group === undefined || group === primary) continue
    groupId(tables, group, undefined, true)
    const line = tables.group.get(group)!
    const members = (line[3] ?? '').split(',').filter(Boolean)
    if (!members.includes(name)) tables.group.set(group, [...line.slice(0, 3), [...members, name].join(',')])
  }
  if (user.no_create_home !== true && user.system !== true) homes.push({ user: name, path: home })
}

function shadowLine(
  held: string[] | undefined,
  user: WantedUser,
  hash: (password: string) => string,
): string[] {
  // With `*`, no password works, but keys do. With `!`, sshd without PAM considers the account locked.
  const given =
    user.passwd === undefined ? (held?.[1] ?? '*') : isHashed(user.passwd) ? user.passwd : hash(user.passwd)
  const open = given.replace(/^!+(?=\$)/, '')
  const password = user.lock_passwd === true ? `!${open}` : user.lock_passwd === false ? open : given
  return [user.name, password, ...(held?.slice(2) ?? ['', '0', '99999', '7', '', '', ''])]
}

/** Name of a group, which may be given by its number. Undefined if no group has that number. */
function nameOfGroup({ group }: Tables, wanted: string): string | undefined {
  if (group.has(wanted) || !/^\d+$/.test(wanted)) return wanted
  return [...group].find(([, line]) => line[2] === wanted)?.[0]
}

/** The id of a group. The group is created if it does not exist. */
function groupId(tables: Tables, name: string, wanted: number | undefined, system: boolean): string {
  const held = tables.group.get(name)
  if (held !== undefined) return held[2]!
  if (/^\d+$/.test(name)) return name
  const taken = new Set([...tables.group.values()].map((line) => Number(line[2])))
  const id = wanted !== undefined && !taken.has(wanted) ? wanted : freeId(tables.group, system)
  tables.group.set(name, [name, 'x', String(id), ''])
  return String(id)
}

function freeId(
  table: ReadonlyMap<string, readonly string[]>,
  system: boolean,
  reserved: ReadonlySet<number> = new Set(),
): number {
  const taken = new Set([...reserved, ...[...table.values()].map((line) => Number(line[2]))])
  let id = system ? lastSystemId : firstPersonId
  while (taken.has(id)) id += system ? -1 : 1
  return id
}

function faultOf(user: WantedUser): string | undefined {
  const names = [
    user.name,
    ...listOf(user.groups),
    ...(user.primary_group === undefined ? [] : [user.primary_group]),
  ]
  const bad = names.find((name) => !/^[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,31}\$?$/.test(name))
  if (bad !== undefined) {
    const hint = /\w\s+\w/.test(bad) ? '; separate names with commas' : ''
    return `${JSON.stringify(bad)} is not a valid user or group name${hint}`
  }
  const fields = { gecos: user.gecos, homedir: user.homedir, shell: user.shell, passwd: user.passwd }
  for (const [key, value] of Object.entries(fields)) {
    if (value !== undefined && /[\n\0]/.test(value)) return `${key} contains a line break`
    if (value !== undefined && key !== 'passwd' && value.includes(':')) return `${key} contains a colon`
  }
  if (user.passwd !== undefined && isHashed(user.passwd) && user.passwd.includes(':'))
    return 'passwd contains a colon'
  if (user.uid !== undefined && user.uid !== '' && !/^\d{1,10}$/.test(String(user.uid)))
    return 'uid is not a number'
  return undefined
}

/** Splits names that are a list, or one text with commas. */
export function listOf(names: string | readonly string[] | undefined): readonly string[] {
  const list = typeof names === 'string' ? names.split(',') : (names ?? [])
  return list.map((name) => name.trim()).filter(Boolean)
}

/** Parses an account file: the fields of each line, by the first field. */
export function parse(text: string): Map<string, string[]> {
  return new Map(
    text
      .split('\n')
      .filter((line) => line !== '')
      .map((line): [string, string[]] => {
        const fields = line.split(':')
        return [fields[0]!, fields]
      }),
  )
}

/** Text of an account file: the reverse of `parse`. */
export function format(table: ReadonlyMap<string, readonly string[]>): string {
  return [...table.values()].map((fields) => `${fields.join(':')}\n`).join('')
}
