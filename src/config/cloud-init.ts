import type { Position, Report } from './diagnostics.ts'
import type { Located, LocatedEntry, LocatedList, LocatedMap } from './positions.ts'
import { locatedAt } from './positions.ts'

// Translates cloud-init keys into their muster equivalents, keeping each one's position in the file.

type Entries = Map<string, LocatedEntry>

/** A configuration with muster's keys for those of cloud-init that mean the same. */
export function fromCloudInit(root: LocatedMap, report: Report): LocatedMap {
  const entries: Entries = new Map(root.entries)
  const take = (key: string): LocatedEntry | undefined => {
    const entry = entries.get(key)
    entries.delete(key)
    return entry
  }
  refuseUnreadable(root, report)
  setHostname(entries, take('fqdn'))
  prependCommands(entries, take('bootcmd'))
  const imported = take('ssh_import_id')
  if (imported !== undefined) addImported(entries, imported, report)
  const given = defaultUser(take('user'), take('password'))
  const passwords = passwordsIn(take('chpasswd'), report)
  const existing = entries.get('users')
  if (existing?.value.kind === 'list' || given !== undefined || passwords.length > 0) {
    const listed =
      existing?.value.kind === 'list' ? existing.value.items.flatMap((item) => listedUser(item)) : []
    const users = [...listed, ...(given === undefined ? [] : [given]), ...passwords]
    const at = existing?.at ?? users[0]?.at ?? root.at
    if (users.length > 0)
      entries.set('users', {
        at,
        value: list(
          at,
          users.map((user) => plainUser(user, report)),
        ),
      })
    else entries.delete('users')
  } else if (isText(existing?.value, 'default')) entries.delete('users')
  return { ...root, entries }
}

/** The schema never sees these keys, so a value of the wrong shape would be dropped silently. */
function refuseUnreadable(root: LocatedMap, report: Report): void {
  const shapes = { bootcmd: 'list', chpasswd: 'map', 'chpasswd.users': 'list', fqdn: 'scalar' }
  for (const [key, kind] of Object.entries(shapes)) {
    const value = locatedAt(root, key.split('.'))
    if (value !== undefined && value.kind !== kind && !isText(value, ''))
      report.refuse(value.at, key, `expected a ${kind === 'scalar' ? 'string' : kind}`)
  }
  for (const key of ['bootcmd', 'chpasswd.list']) {
    const value = locatedAt(root, key.split('.'))
    for (const [index, item] of (value?.kind === 'list' ? value.items : []).entries()) {
      if (item.kind !== 'map') continue
      for (const { value: rest } of item.entries.values()) if (rest.kind === 'scalar') report.hide(rest.text)
      const suggestion = 'Quote it: YAML reads a colon followed by a space as a key.'
      report.refuse(item.at, `${key}.${index}`, 'expected a string, found a map', suggestion)
    }
  }
}

function scalar(at: Position, text: string): Located {
  return { kind: 'scalar', at, value: text, text }
}

function list(at: Position, items: readonly Located[]): LocatedList {
  return { kind: 'list', at, items }
}

function map(at: Position, fields: Readonly<Record<string, Located | undefined>>): LocatedMap {
  const entries = Object.entries(fields).flatMap(([key, value]): [string, LocatedEntry][] =>
    value === undefined ? [] : [[key, { at: value.at, value }]],
  )
  return { kind: 'map', at, entries: new Map(entries) }
}

function isText(value: Located | undefined, text: string): boolean {
  return value?.kind === 'scalar' && value.text === text
}

/** `fqdn:` without a `hostname:`. */
function setHostname(entries: Entries, fqdn: LocatedEntry | undefined): void {
  if (fqdn?.value.kind !== 'scalar' || fqdn.value.text === '' || entries.has('hostname')) return
  const { at, text } = fqdn.value
  entries.set('hostname', { at: fqdn.at, value: scalar(at, text.replace(/\..*$/, '')) })
}

/** `bootcmd:`, as a step before all others. */
function prependCommands(entries: Entries, commands: LocatedEntry | undefined): void {
  if (commands?.value.kind !== 'list' || commands.value.items.length === 0) return
  const { at } = commands
  const script = commands.value.items.map((item) => lineOf(item)).join('\n')
  const step = map(at, { name: scalar(at, 'bootcmd'), commands: list(at, [scalar(at, script)]) })
  const stages = entries.get('stages')
  const others: Entries = new Map(stages?.value.kind === 'map' ? stages.value.entries : [])
  const first = others.get('initramfs.before')
  const items = first?.value.kind === 'list' ? first.value.items : []
  others.set('initramfs.before', { at: first?.at ?? at, value: list(at, [step, ...items]) })
  entries.set('stages', { at: stages?.at ?? at, value: { kind: 'map', at, entries: others } })
}

/** A command as a shell line. A list is an argument vector. */
function lineOf(command: Located): string {
  if (command.kind === 'scalar') return command.text
  const args = command.kind === 'list' ? command.items : []
  return args.map((arg) => quoted(arg.kind === 'scalar' ? arg.text : '')).join(' ')
}

/** Quotes one argument for the shell. */
export function quoted(arg: string): string {
  return `'${arg.replaceAll("'", String.raw`'\''`)}'`
}

/** The user of `user:` and `password:`, as Proxmox writes them. The image has no default user, so root is used. */
function defaultUser(
  user: LocatedEntry | undefined,
  password: LocatedEntry | undefined,
): LocatedMap | undefined {
  const at = user?.at ?? password?.at
  if (at === undefined) return undefined
  const admin = list(at, [scalar(at, 'admin')])
  const explicit: LocatedMap =
    user?.value.kind === 'map'
      ? user.value
      : map(
          at,
          user?.value.kind === 'scalar' && user.value.text !== ''
            ? { name: user.value }
            : { name: scalar(at, 'root') },
        )
  const own = map(at, {
    ...(isText(explicit.entries.get('name')?.value, 'root') ? {} : { groups: admin }),
    passwd: password?.value,
  })
  return { ...explicit, entries: new Map([...own.entries, ...explicit.entries]) }
}

/** An item of `users:`, which may be a name alone. `default` is the user of `user:`. */
function listedUser(item: Located): readonly Located[] {
  if (isText(item, 'default')) return []
  return [item.kind === 'scalar' && item.value !== null ? map(item.at, { name: item }) : item]
}

/** `chpasswd:` as users with a password. */
function passwordsIn(entry: LocatedEntry | undefined, report: Report): readonly LocatedMap[] {
  if (entry?.value.kind !== 'map') return []
  const { entries } = entry.value
  for (const [key, { at }] of entries)
    if (!['users', 'list', 'expire'].includes(key))
      report.refuse(at, `chpasswd.${key}`, 'unknown key', 'Put the passwords under `users` or `list`.')
  const users = entries.get('users')?.value
  const lines = entries.get('list')?.value
  const texts =
    lines?.kind === 'list'
      ? lines.items.flatMap((item) => (item.kind === 'scalar' ? [{ at: item.at, text: item.text }] : []))
      : lines?.kind === 'scalar'
        ? lines.text.split('\n').map((text) => ({ at: lines.at, text }))
        : []
  const found = [
    ...texts.flatMap(({ at, text }) => {
      const [, name, password] = /^\s*([^:\s]+):(.+)$/.exec(text) ?? []
      return name === undefined || password === undefined
        ? []
        : [map(at, { name: scalar(at, name), passwd: scalar(at, password.trim()) })]
    }),
    ...(users?.kind === 'list' ? users.items : []).flatMap((item) =>
      item.kind === 'map'
        ? [
            map(item.at, {
              name: item.entries.get('name')?.value,
              passwd: item.entries.get('password')?.value,
            }),
          ]
        : [],
    ),
  ]
  return found.filter((user) => {
    const password = user.entries.get('passwd')?.value
    if (password !== undefined && !isText(password, 'R') && !isText(password, 'RANDOM')) return true
    report.warning(
      user.at,
      'chpasswd',
      'has no effect for this user: random passwords are not supported',
      'Set a password.',
    )
    return false
  })
}

/** Aliases of `passwd`. */
const passwordAliases: readonly string[] = ['hashed_passwd', 'plain_text_passwd']

/** User fields that muster ignores. */
const ignoredFields: readonly string[] = [
  'create_groups',
  'doas',
  'expiredate',
  'inactive',
  'selinux_user',
  'snapuser',
  'ssh_redirect_user',
]

function plainUser(user: Located, report: Report): Located {
  if (user.kind !== 'map') return user
  // cloud-init takes hyphens for underscores. A field that is there in both spellings stays an error.
  const spelled = (key: string): string => {
    const usual = key.replaceAll('-', '_')
    return user.entries.has(usual) ? key : usual
  }
  const entries: Entries = new Map([...user.entries].map(([key, entry]) => [spelled(key), entry]))
  for (const key of ignoredFields) {
    const entry = entries.get(key)
    if (entry !== undefined)
      report.warning(entry.at, `users.*.${key}`, 'is not supported by muster and has no effect')
    entries.delete(key)
  }
  for (const key of passwordAliases) {
    const entry = entries.get(key)
    if (entry !== undefined && !entries.has('passwd')) entries.set('passwd', entry)
    entries.delete(key)
  }
  const names = entries.get('ssh_import_id')
  entries.delete('ssh_import_id')
  if (names !== undefined) addImported(entries, names, report)
  return { ...user, entries }
}

/** Adds GitHub keys to `ssh_authorized_keys`, of one user or at the top level. */
function addImported(entries: Entries, names: LocatedEntry, report: Report): void {
  const items = names.value.kind === 'list' ? names.value.items : [names.value]
  const keys = items.flatMap((item) => {
    const name = item.kind === 'scalar' ? /^gh:([\w-]+)$/.exec(item.text)?.[1] : undefined
    if (name !== undefined) return [scalar(item.at, `github:${name}`)]
    const message = 'has no effect: keys can only be fetched from GitHub and GitLab'
    report.warning(
      item.at,
      'ssh_import_id',
      message,
      'Use `ssh_authorized_keys`, with the keys or `github:NAME`.',
    )
    return []
  })
  const existing = entries.get('ssh_authorized_keys')
  const own = existing?.value.kind === 'list' ? existing.value.items : []
  if (keys.length > 0)
    entries.set('ssh_authorized_keys', { at: names.at, value: list(names.at, [...own, ...keys]) })
}
