import { imageErrors } from './image-errors.ts'
import { describeErrno } from './errno.ts'

/** Exit codes of the command line: 0 ok, 1 failed, 2 usage, 3 not ready or timed out, 4 invalid configuration. */
export type ExitCode = 0 | 1 | 2 | 3 | 4

interface CatalogueEntry {
  /** One sentence: what is wrong. `{name}` is replaced with the detail of that name, in the hint too. */
  readonly message: string
  /** One sentence: what to do. */
  readonly hint: string
  readonly exitCode: ExitCode
}

/** Every coded error that a user can meet. A test compares `docs/errors.md` with it. */
const catalogue = {
  ERR_USAGE: {
    message: '{detail}',
    hint: '`muster COMMAND --help` shows its flags and examples, `muster help` all commands.',
    exitCode: 2,
  },
  ERR_TOKEN_TRUNCATED: {
    message: 'The network token is incomplete: {detail}.',
    hint: 'Copy the whole token again; it begins with `muster1-` or `muster2-` and is one line.',
    exitCode: 4,
  },
  ERR_TOKEN_CHECKSUM: {
    message: 'The network token contains a typo: its checksum does not match.',
    hint: 'Copy the token again from where it was created; do not type it.',
    exitCode: 4,
  },
  ERR_TOKEN_UNKNOWN: {
    message: 'This is not a network token: {detail}.',
    hint: '`muster token new` creates a token; tokens of Kairos and edgevpn work too.',
    exitCode: 4,
  },
  ERR_VOUCHER: {
    message: 'This is not a voucher: {detail}.',
    hint: '`muster voucher new` makes one for the files of a site.',
    exitCode: 4,
  },
  ERR_TOKEN_MISSING: {
    message: 'No network token is configured.',
    hint: 'Create one with `muster token new` and put it under `muster: token:` on every machine.',
    exitCode: 4,
  },
  ERR_CONFIG_UNREADABLE: {
    message: 'The file {path} cannot be read: {detail}.',
    hint: 'Check the path and the permissions.',
    exitCode: 4,
  },
  ERR_ORDER_REFUSED: {
    message: 'The request was refused: {detail}.',
    hint: '`muster why` explains the state of this node, `muster spec show` prints the settings of the cluster.',
    exitCode: 1,
  },
  ERR_CONFIG_INVALID: {
    message: 'The configuration has {count} error(s).',
    hint: 'Each error above names file, line and column. `muster config schema` prints what is allowed.',
    exitCode: 4,
  },
  ERR_CONFIG_RELEASE: {
    message: 'This machine cannot use the configuration that was ordered: {detail}.',
    hint: 'Files that are of one machine alone are in /config/cloud-config, or in /etc/muster where no image of muster runs. `muster config apply` orders a corrected one.',
    exitCode: 4,
  },
  ERR_SITE_CONFIG: {
    message: 'This configuration cannot be ordered for a whole site: {detail}.',
    hint: 'What is of one machine alone belongs into another file there: in /config/cloud-config, or in /etc/muster where no image of muster runs. Nothing was ordered.',
    exitCode: 4,
  },
  ERR_CONFIG_LEVEL: {
    message: 'Not all machines take a configuration by an order yet: {names} has an older muster.',
    hint: '`muster upgrade --site SOURCE --key FILE` upgrades all machines. Nothing was ordered.',
    exitCode: 1,
  },
  ERR_SCENARIO_INVALID: {
    message: 'The scenario {path} cannot be run:\n{detail}',
    hint: 'Each error names file, line and column; docs/scenarios.md describes the format.',
    exitCode: 4,
  },
  ERR_SCENARIO_IMPOSSIBLE: {
    message: 'A lab of real processes cannot do this: {detail}.',
    hint: 'Run the scenario in the simulator, or remove these parts.',
    exitCode: 4,
  },
  ERR_STATE_UNREADABLE: {
    message: 'The state directory {path} cannot be used: {detail}.',
    hint: 'Check its owner, its permissions and the free space. Nothing was changed.',
    exitCode: 1,
  },
  ERR_STATE_LOCKED: {
    message: 'The state directory {path} is in use by another agent (process {pid}).',
    hint: 'Each agent needs its own directory: stop the other agent, or set another directory for this one.',
    exitCode: 1,
  },
  ERR_STATE_FORMAT: {
    message: 'The state in {path} has format {found}; this version of muster reads up to {known}.',
    hint: 'It was written by a newer version: install that version or a later one. Nothing was changed.',
    exitCode: 1,
  },
  ERR_STATE_FULL: {
    message: 'No space is left to save state in {path}.',
    hint: 'Free some space on that filesystem. What was saved before is intact.',
    exitCode: 1,
  },
  ERR_STATE_DAMAGED: {
    message: 'The state in {path} is damaged: {detail}.',
    hint: 'Restore the file from a copy, or move the directory away to start as a new machine. Nothing was changed.',
    exitCode: 1,
  },
  ERR_STATE_FOREIGN: {
    message: 'The state in {path} belongs to a cluster with another network token.',
    hint: 'Use the former token again, or make this a new machine: `muster reset --level factory --force`, or, if it does not run from an image of muster, move {path} away. Nothing was changed.',
    exitCode: 1,
  },
  ERR_STATE_UNSURE: {
    message: 'The disk failed while state was saved in {path}: {detail}.',
    hint: 'What the disk holds is unknown until it is read again: check the disk, then restart the agent.',
    exitCode: 1,
  },
  ERR_IDENTITY_CLONED: {
    message: 'This machine uses the key of another machine: {detail}.',
    hint: 'Its state was moved aside and k3s was stopped; the next start creates a new identity. To let it join, move away the k3s data of the copied disk (/var/lib/rancher/k3s).',
    exitCode: 1,
  },
  ERR_OPERATOR_KEY: {
    message: 'The operator key cannot be used: {detail}.',
    hint: 'An operator key is one line that begins with `muster-operator`. `muster token new` creates it with the token, and no other key works for that network.',
    exitCode: 1,
  },
  ERR_OPERATOR_SELF: {
    message:
      'An operator key cannot remove itself: if no remaining key worked, the cluster could never be changed again.',
    hint: 'Sign with a key that stays: `muster operator remove {key} --key OTHER-KEY`.',
    exitCode: 1,
  },
  ERR_NOT_TOKEN_KEY: {
    message:
      "This needs the operator key that the site's token names, {key}…: a new machine trusts no other until it has joined.",
    hint: 'Sign with that key. If it is lost, remove it first (`muster operator remove {key} --key FILE`): then the token names another one.',
    exitCode: 1,
  },
  ERR_NOT_CONFIRMED: {
    message: 'The request was not signed, because you did not confirm it.',
    hint: 'If it had settings or nodes that you do not know, that node may be compromised: run the command with another --host, and compare.',
    exitCode: 1,
  },
  ERR_PASSPHRASE: {
    message: 'The passphrase for {path} cannot be used: {detail}.',
    hint: 'It is asked for at the terminal; in scripts, `--passphrase-file FILE` reads it. Nobody can use the key without it.',
    exitCode: 1,
  },
  ERR_PORT_IN_USE: {
    message: 'The address {address} is already in use.',
    hint: 'Another agent or program listens there. Stop it, or set another port or socket in the configuration.',
    exitCode: 1,
  },
  ERR_AGENT_UNREACHABLE: {
    message: 'No agent answers at {path}.',
    hint: 'Is it running? `systemctl status muster`, or start it with `muster agent`. If `muster.socket` is set, name it with `--socket`. For another machine, `--host admin@ADDRESS`; for one of a lab, `muster lab exec h1 -- muster status`.',
    exitCode: 3,
  },
  ERR_AGENT_RIGHTS: {
    message: 'This user may not talk to the agent at {path}.',
    hint: 'Run the command as root, for example with `sudo`.',
    exitCode: 1,
  },
  ERR_SSH: {
    message: '{host} cannot be reached through ssh: {detail}.',
    hint: '`--host` uses the `ssh` of this computer with its settings: `ssh` alone must lead to that machine, too.',
    exitCode: 1,
  },
  ERR_HOST_RIGHTS: {
    message: 'This user may not become root on {host}: {detail}.',
    hint: 'Log in as a user of the group `admin`, or as root. On other systems, sudo must need no password (NOPASSWD).',
    exitCode: 1,
  },
  ERR_HOST_MUSTER: {
    message: 'There is no muster on {host}.',
    hint: 'Is it a machine of the cluster? `muster` must be in the PATH there, or a checkout in /opt/muster.',
    exitCode: 1,
  },
  ERR_OLDER_SSH: {
    message: '{name} has muster 0.1.0, is upgraded through ssh, and cannot be reached: {detail}.',
    hint: 'All machines must let the same user in. Name the key with `--ssh-key FILE`, give the order from your own computer with `--host`, or log in with `ssh -A` and run `sudo --preserve-env=SSH_AUTH_SOCK muster …`.',
    exitCode: 1,
  },
  ERR_OLDER_MACHINE: {
    message: '{name} has muster 0.1.0, and cannot be upgraded through ssh: {detail}.',
    hint: 'Repair that, and give the same order again: it goes on where it was. `--without {name}` leaves the machine as it is.',
    exitCode: 1,
  },
  ERR_OLDER_HALTED: {
    message: 'The upgrade is halted, since it failed on {name}: {detail}.',
    hint: '`muster slots` and `journalctl` on that machine say more. Order a corrected image, or go on with the others: `--without {name}`.',
    exitCode: 1,
  },
  ERR_OLDER_OFF: {
    message: 'The other machines have the image, but {names} did not get it and may still have muster 0.1.0.',
    hint: 'Switch those on, and give the same order again. `muster remove NODE --key FILE` takes out a machine that does not come back.',
    exitCode: 3,
  },
  ERR_NOT_READY: {
    message: '{detail}',
    hint: '`muster status` on the machine says what it waits for; in a lab, `muster lab status` or `muster vm status`.',
    exitCode: 3,
  },
  ERR_TIMEOUT: {
    message: 'Gave up after {seconds} s: {detail}.',
    hint: '`muster status` on the machine says what it waits for; in a lab, `muster lab status` or `muster vm status`.',
    exitCode: 3,
  },
  ERR_NO_OPERATOR: {
    message:
      'This cluster was founded with a token that has no operator key: its spec cannot be changed, and dead machines cannot be removed.',
    hint: 'A live machine can still leave (`muster leave`). For the next cluster, `muster token new` creates a token with a key.',
    exitCode: 1,
  },
  ERR_SPEC_INVALID: {
    message: 'Invalid cluster spec: {path}: {detail}.',
    hint: '`muster spec show` prints a complete one to start from.',
    exitCode: 4,
  },
  ERR_LAB_EXISTS: {
    message: 'A lab named {name} already exists, with {count} host(s).',
    hint: '`muster lab status --name {name}` shows it, `muster lab down --name {name}` removes it, and `lab up --name` starts another one.',
    exitCode: 1,
  },
  ERR_LAB_ABSENT: {
    message: 'There is no lab named {name}. Labs on this machine: {labs}.',
    hint: '`muster lab up` starts one.',
    exitCode: 1,
  },
  ERR_LAB_HOST_UNKNOWN: {
    message: 'The lab has no host named {name}.',
    hint: 'Its hosts are: {names}.',
    exitCode: 2,
  },
  ERR_LAB_HOST_OFF: {
    message: 'The host {name} is switched off.',
    hint: '`muster lab start {name}` switches it on.',
    exitCode: 1,
  },
  ERR_LAB_RIGHTS: {
    message: 'This user may not create hosts on this machine: {detail}.',
    hint: 'Run as root. Without `--k3s`, user namespaces and access to /dev/net/tun are enough.',
    exitCode: 1,
  },
  ERR_LAB_TOOLS: {
    message: 'The lab needs {names}, which could not be installed: {detail}.',
    hint: 'On Debian: apt-get install {packages}.',
    exitCode: 1,
  },
  ERR_LAB_COMMAND: {
    message: 'A command of the lab failed: {command}: {detail}.',
    hint: 'If the lab still exists, `muster lab down --name LAB` removes it. Then try again.',
    exitCode: 1,
  },
  ERR_VM_EXISTS: {
    message: 'A lab of machines named {name} already exists, with {count} machine(s).',
    hint: '`muster vm status --name {name}` shows it, `muster vm down --name {name}` removes it, and `vm up --name` starts another one.',
    exitCode: 1,
  },
  ERR_VM_ABSENT: {
    message: 'There is no lab of machines named {name}. Labs on this machine: {labs}.',
    hint: '`muster vm up` starts one.',
    exitCode: 1,
  },
  ERR_VM_UNKNOWN: {
    message: 'The lab has no machine named {name}.',
    hint: 'Its machines are: {names}.',
    exitCode: 2,
  },
  ERR_VM_OFF: {
    message: 'The machine {name} is switched off.',
    hint: '`muster vm start {name}` switches it on.',
    exitCode: 1,
  },
  ERR_VM_IMAGE: {
    message: 'The image {path} cannot be used: {detail}.',
    hint: '`muster image build` builds one; in the repository, `npm run image`.',
    exitCode: 1,
  },
  ERR_VM_START: {
    message: 'The machine {name} cannot be switched on: {detail}.',
    hint: 'If the lab still exists, `muster vm down --name LAB` removes it. Then try again.',
    exitCode: 1,
  },
  ERR_VM_SWITCH: {
    message: 'The network switch of the lab cannot be used: {detail}.',
    hint: 'If the lab still exists, `muster vm down --name LAB` removes it. Then try again.',
    exitCode: 1,
  },
  ERR_VM_MONITOR: {
    message: "QEMU's monitor at {path} failed: {detail}.",
    hint: '`muster vm status` shows whether the machine is switched on.',
    exitCode: 1,
  },
  ERR_VM_GUEST: {
    message: 'No command can run in the machine {name}: {detail}.',
    hint: 'This works once the machine runs from its disk; `muster vm logs {name}` shows its progress.',
    exitCode: 3,
  },
  ERR_PROGRAM: {
    message: '`{program}` failed: {detail}.',
    hint: 'Is it installed and in the PATH of the agent? `muster` needs iproute2 for its overlay.',
    exitCode: 1,
  },
  ERR_FETCH: {
    message: '{url} cannot be fetched: {detail}.',
    hint: 'This needs the network; without one, put such files into the configuration or the image.',
    exitCode: 1,
  },
  ERR_NOT_A_MACHINE: {
    message: 'This system does not run from an image of muster.',
    hint: 'muster does not touch users, files and mounts of other systems. `--root DIR` works on a directory instead.',
    exitCode: 1,
  },
  ERR_OVERLAY_DEVICE: {
    message: 'The overlay device {device} cannot be used: {detail}.',
    hint: 'The agent needs /dev/net/tun (`modprobe tun`) and CAP_NET_ADMIN, and no other program may use the device.',
    exitCode: 1,
  },
  ERR_API_GUARD: {
    message: 'The firewall for the API of k3s cannot be set: {detail}.',
    hint: 'Install nftables (`nft`) and run the agent as root. Until then, k3s does not start.',
    exitCode: 1,
  },
  ERR_SERVICE: {
    message: 'The service {name} cannot be {action}: {detail}.',
    hint: "Look at its log: `journalctl -u {name}` on a machine, the host's directory in a lab.",
    exitCode: 1,
  },
  ERR_SERVICE_HIDDEN: {
    message: 'The unit {path} hides the one that muster writes for {name}.',
    hint: "It comes from k3s' install script or was put there by hand: `systemctl disable --now {name}`, then remove the file. muster starts {name} by itself.",
    exitCode: 1,
  },
  ERR_K3S_DATA: {
    message: 'The k3s data at {path} cannot be used: {detail}.',
    hint: 'If nobody needs this data, move the directory away and restart the agent. Nothing was changed.',
    exitCode: 1,
  },
  ...imageErrors,
} as const satisfies Record<string, CatalogueEntry>

export type ErrorCode = keyof typeof catalogue

/** All codes with their texts, for the documentation and its test. */
export const errorCatalogue: Readonly<Record<ErrorCode, CatalogueEntry>> = catalogue

/** An error that a user or an operator can do something about. */
export class MusterError extends Error {
  override readonly name = 'MusterError'
  readonly code: ErrorCode
  readonly hint: string
  readonly exitCode: ExitCode
  readonly details: Readonly<Record<string, string | number>>

  constructor(
    code: ErrorCode,
    details: Readonly<Record<string, string | number>> = {},
    options?: ErrorOptions,
  ) {
    const entry: CatalogueEntry = catalogue[code]
    super(fill(entry.message, details), options)
    this.code = code
    this.hint = fill(entry.hint, details)
    this.exitCode = entry.exitCode
    this.details = details
  }
}

function fill(template: string, details: Readonly<Record<string, string | number>>): string {
  return template.replaceAll(/\{(\w+)\}/g, (_, key: string) => String(details[key] ?? '?'))
}

/** ERR_CONFIG_UNREADABLE for a file, with the reason that the system gave. */
export function unreadable(path: string, error: unknown): MusterError {
  return new MusterError('ERR_CONFIG_UNREADABLE', { path, detail: describeErrno(error) }, { cause: error })
}

/** The message of an error; of a `MusterError`, also its code and its hint. */
export function errorText(error: unknown): string {
  if (error instanceof MusterError)
    return `${error.code}: ${error.message}${error.message.includes('\n') ? '\n' : ' '}${error.hint}`
  return error instanceof Error ? error.message : String(error)
}
