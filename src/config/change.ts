import type { RolloutAction } from '../core/model/rollout.ts'
import type { AgentConfig, MachineConfig } from './agent-config.ts'
import type { Reader } from './machine.ts'
import type { WriteFile } from './schema/system.ts'

// What a node of a cluster must do to take a changed configuration.

export type ChangeAction = 'nothing' | RolloutAction

/** Each includes those before it. */
export const changeActions: readonly ChangeAction[] = ['nothing', 'live', 'agent', 'k3s', 'reboot']

export function strongest(...actions: readonly ChangeAction[]): ChangeAction {
  return changeActions.findLast((each) => actions.includes(each)) ?? 'nothing'
}

/** A new field does not compile until it is decided here. */
type Table<Fields> = { readonly [Key in keyof Fields]-?: ChangeAction }

const ofAgent: Table<Omit<AgentConfig, 'k3s' | 'listen' | 'machine'>> = {
  // Only a machine that has not joined reads these. The token must be of the same network.
  token: 'nothing',
  admission: 'nothing',
  voucher: 'nothing',
  spec: 'nothing',
  bootstrap: 'nothing',
  bootstrapDelayMs: 'nothing',
  bootstrapUntil: 'nothing',
  saidBy: 'nothing',

  tokenFile: 'agent',
  labels: 'agent',
  location: 'agent',
  zone: 'agent',
  roles: 'agent',
  mayStretch: 'agent',
  hasNames: 'agent',
  discovery: 'agent',
  relay: 'agent',
  transferBytesPerSecond: 'agent',
  backup: 'agent',
  volumes: 'agent',
  siteAddress: 'agent',
  mdnsName: 'agent',
  alerts: 'agent',
  metrics: 'agent',
  logLevel: 'agent',

  hostname: 'reboot',
  // A witness takes no pods, so it is drained first.
  isWitness: 'reboot',
  subnetwork: 'reboot',
  overlay: 'reboot',
  setClock: 'reboot',
  stateDirectory: 'reboot',
  socket: 'reboot',
}

const ofListen: Table<AgentConfig['listen']> = {
  announce: 'agent',
  portMapping: 'agent',
  port: 'reboot',
  overlayPort: 'reboot',
}

const ofK3s: Table<AgentConfig['k3s']> = {
  checksPods: 'agent',
  hasServiceFailover: 'agent',
  apiFrom: 'agent',
  routedFrom: 'agent',
  enabled: 'reboot',
  path: 'reboot',
  externalIp: 'reboot',
  evictAfterMs: 'reboot',
  apiAddress: 'reboot',
  serverEnvironment: 'reboot',
  agentEnvironment: 'reboot',
}

const ofMachine: Table<Omit<MachineConfig, 'install' | 'writeFiles'>> = {
  allowsInsecureUpgrades: 'live',
  upgradeLogin: 'live',
  users: 'live',
  sshAuthorizedKeys: 'live',
  sshPasswords: 'live',
  // Running programs, such as the scheduler of CronJobs, keep what they have read.
  timeZone: 'reboot',
  locale: 'reboot',
  runCommands: 'reboot',
  stages: 'reboot',
  wifi: 'reboot',
}

/** The keys of `install` that every boot reads. The others count only at an installation. */
const mountKeys = ['bind_mounts', 'ephemeral_mounts', 'data_disks', 'extra-dirs-rootfs'] as const

const manifestsDirectory = '/var/lib/rancher/k3s/server/manifests/'
const registriesPath = '/etc/rancher/k3s/registries.yaml'

/** @param hasOwnAccounts `changesAccounts` is true for a file of the node that these configurations lack */
export function actionFor(
  before: AgentConfig,
  after: AgentConfig,
  reader: Reader,
  hasOwnAccounts = false,
): ChangeAction {
  const action = strongest(
    changeIn(ofAgent, before, after),
    changeIn(ofListen, before.listen, after.listen),
    changeIn(ofK3s, before.k3s, after.k3s),
  )
  if (reader === 'agent') return action === 'nothing' ? action : 'agent'
  const [one, other] = [before.machine, after.machine]
  return strongest(
    action,
    changeIn(ofMachine, one, other),
    differ(one, other, ({ install }) => mountKeys.map((key) => install?.[key])) ? 'reboot' : 'nothing',
    filesAction(one, other),
    accountsAction(one, other, hasOwnAccounts),
  )
}

function changeIn<Fields>(
  table: Table<Fields>,
  before: NoInfer<Fields>,
  after: NoInfer<Fields>,
): ChangeAction {
  const keys = Object.keys(table) as (keyof Fields)[]
  return strongest(...keys.filter((key) => differ(before, after, (all) => all[key])).map((key) => table[key]))
}

function differ<Whole>(one: Whole, other: Whole, partOf: (whole: Whole) => unknown): boolean {
  return JSON.stringify(partOf(one)) !== JSON.stringify(partOf(other))
}

/** The paths of `write_files` whose entries differ. */
export function changedFiles(before: MachineConfig, after: MachineConfig): readonly string[] {
  const [one, other] = [before, after].map(({ writeFiles }) => Map.groupBy(writeFiles, ({ path }) => path))
  return [...new Set([...one!.keys(), ...other!.keys()])].filter((path) =>
    differ(one!, other!, (files) => files.get(path)),
  )
}

function filesAction(before: MachineConfig, after: MachineConfig): ChangeAction {
  const all: readonly WriteFile[] = [...before.writeFiles, ...after.writeFiles]
  const registries = all.filter(({ path }) => path === registriesPath).map(({ content }) => content ?? '')
  const others = JSON.stringify([after.stages, after.runCommands])
  const actionOf = (path: string): ChangeAction => {
    // What a boot makes of it depends on more than this entry.
    if (others.includes(path) || all.some((file) => file.path === path && (file.append ?? file.defer)))
      return 'reboot'
    if (path.includes('/..')) return 'reboot'
    // The agent decides which manifests k3s may see.
    if (path.startsWith(manifestsDirectory)) return 'agent'
    const isCertificate = path.startsWith('/etc/') && registries.some((text) => text.includes(path))
    return path === registriesPath || isCertificate ? 'k3s' : 'reboot'
  }
  return strongest(...changedFiles(before, after).map(actionOf))
}

function accountsAction(before: MachineConfig, after: MachineConfig, hasOwnAccounts: boolean): ChangeAction {
  if (
    !differ(before, after, ({ users, sshAuthorizedKeys, sshPasswords }) => [
      users,
      sshAuthorizedKeys,
      sshPasswords,
    ])
  )
    return 'nothing'
  if (hasOwnAccounts || changesAccounts(after)) return 'reboot'
  // Ids follow from the position in the list. A user who got another one would own the files of another.
  const [earlier, later] = [idsOf(before), idsOf(after)]
  if ([...earlier].some(([name, id]) => (later.get(name) ?? id) !== id)) return 'reboot'
  const removed = [...earlier.keys()].filter((name) => !later.has(name))
  // A boot gives files to their owners by name.
  const files = JSON.stringify([after.writeFiles.map(({ owner }) => owner), after.stages, after.runCommands])
  if (removed.some((name) => files.includes(name))) return 'reboot'
  // The agent keeps the passwords that it knows out of events and support bundles.
  const known = new Set(before.users.map(({ passwd }) => passwd))
  return after.users.some(({ passwd }) => passwd !== undefined && !known.has(passwd)) ? 'agent' : 'live'
}

/** As `planAccounts` would give them out in an image without users. */
function idsOf({ users }: MachineConfig): ReadonlyMap<string, number> {
  const ids = new Map(
    users.flatMap(({ name, uid = '' }) => (uid === '' ? [] : [[name, Number(uid)] as const])),
  )
  const taken = new Set(ids.values())
  for (const { name, system } of users.filter((user) => user.name !== 'root')) {
    let id = system ? 999 : 1_000
    while (taken.has(id)) id += system ? -1 : 1
    if (!ids.has(name)) taken.add(ids.set(name, id).get(name)!)
  }
  return ids
}

const accountWords =
  /"(users|authorized_keys|(ensure|delete)_entities)":|\b((user|group)(add|mod|del)|(add|del)(user|group)|g?passwd|chpasswd|chsh|chage|sysusers)\b|\/etc\/(g?shadow|group)\b|authorized_keys\.d|-muster-(users|passwords)/

/** Whether stages, commands or files may change accounts too. Only a boot then gives the right result. */
export function changesAccounts({ stages, runCommands, writeFiles }: MachineConfig): boolean {
  // A command may run a script.
  const scripts = writeFiles.map(({ path, content = '' }) => [path, content.startsWith('#!') ? content : ''])
  return accountWords.test(JSON.stringify([stages, runCommands, scripts]).replaceAll(/\\[nt]/g, ' '))
}
