/** The commands that change a site. What follows a comma names a variant. */
export const commandOperations = [
  'operator add',
  'operator remove',
  'token rotate',
  'admission',
  'admit',
  'voucher new',
  'netboot open',
  'netboot close',
  'ban',
  'unblock',
  'remove',
  'leave',
  'reset',
  'identity keep',
  'start',
  'backup',
  'restore',
  'restore, on new machines',
  'recover',
  'rekey',
  'heal',
  'spec set',
  'spec apply',
  'config apply',
  'upgrade',
  'upgrade, following a channel',
  'rollout pause',
  'rollout resume',
  'rollout abort',
  'rollout restart',
  'rollout delegate',
  'config apply, through Git',
] as const

/** The command of an operation that has a shorter name. */
export const commandNames: Readonly<Record<string, string>> = {
  ...Object.fromEntries(['admit', 'ban', 'unblock', 'remove', 'leave'].map((verb) => [verb, `node ${verb}`])),
  reset: 'machine reset',
  upgrade: 'rollout start',
}

/** Once one has run, the application is checked after every step. */
const appOperations = ['app apply', 'app apply, broken', 'app rollback', 'app remove', 'stick'] as const

/** What else happens to a site between two commands. */
const events = [
  'power cut',
  'first ISO boots',
  'server is replaced',
  'backup files are lost',
  'tag moves',
] as const

export const operationNames = [...commandOperations, ...events] as const

const volumeOperations = [
  'volume backup',
  'volume move',
  'volume move, from a dead node',
  'volume restore',
  'volume restore, to a new claim',
  'volume discard',
  'leave, with a volume',
  'reset, with a volume',
  'volume verify',
  'volume restore, after a wrong clock',
  'volume move, with another command',
] as const

/** For a site with the shop. */
export const shopOperations: readonly OperationName[] = [...volumeOperations, ...appOperations]

type VolumeFault =
  | 'power cut at every step of a move'
  | 'moves are disturbed'
  | 'volume restore, of deleted claims'
  | 'a repository is damaged'
  | 'an hour passes'
  | 'the survivor has missed a move'
  | 'a node returns with old data'
  | 'both sides have a volume'
  | 'a reset meets a full disk'
  | 'a node that knows a password is banned'

export type OperationName =
  | (typeof operationNames)[number]
  | (typeof volumeOperations)[number]
  | VolumeFault
  | (typeof appOperations)[number]
  | 'keys.md'
  | 'pods fail after their release'

/** The sections of docs/guides/keys.md that have commands. */
export const keySections = [
  'Before anything happens',
  'An operator key is lost',
  'An operator key is stolen',
  'The token is lost',
  'The token or a voucher is stolen',
  'A node or a kubeconfig is stolen',
] as const

/** Why the other commands are in no sequence. `*` stands for all subcommands. */
export const leftOut: Readonly<Record<string, string>> = {
  'change the folder, or need Git or a real image: second-year.lab.ts':
    'config import, site accept, site convert, site upgrade, site forget-cluster',
  'it only reads': `status, why, events, support, get *, plan explain, role list, netcheck, wait, kubeconfig, access,
    rollout status, spec show, spec diff, backup list, recovery-key, token show, config site, config show, netboot status,
    volume list, machine slots, machine status, machine disks, console, version, completion, app status, app diff,
    alerts list, node-names`,
  'it is another spelling of `backup`': 'backup create',
  'it only carries other commands': 'connect, connect stdio, dashboard',
  'it works on files, without a site': `backup verify, backup config, backup identity, init, iso, config init, config validate,
    config schema, token new, token inspect, key *, image *, relay key, app build, app secret`,
  'it is a service, not a request':
    'agent, forwarder, relay, netboot, machine serve-netboot, machine announce',
  "it changes one machine's disks or boot, and nothing in the plan": `install, install confirm, upgrade, machine rollback, health, machine apply, machine reload,
    machine seal, machine forget-disk, machine erase-disk, machine setup-card, machine write-release, machine mount-disks, machine fetch-config`,
  'it calls a server outside, and changes nothing in the site': 'alerts test',
  'it reaches no site, only off-site targets and a registry: alerts.lab.ts': 'fleet *',
  'it only makes a machine beep': 'node locate',
  'it is about a lab': 'lab *, vm *',
}
