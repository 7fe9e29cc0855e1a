import { existsSync, rmSync, writeFileSync } from 'node:fs'
import type { OperatorKey } from '../../client/operator.ts'
import { podCapacity, podNetworkFor } from '../../core/k3s/pod-capacity.ts'
import { defaultSpec } from '../../core/model/spec.ts'
import { membersMax } from '../../core/model/limits.ts'
import { MusterError, unreadable } from '../../errors/index.ts'
import { usage, wholeNumber } from '../arguments.ts'
import { type Command, type Flag, inGroup, type Invocation } from '../command.ts'
import { k3sVersion } from '../k3s-release.ts'
import { type Asker, askerOf } from '../questions.ts'
import { relayFlag, relaysOf } from '../relay-flag.ts'
import { sshKeysOf } from '../ssh-keys.ts'
import { lockFlags, writeNewKey } from './key.ts'
import { spelledMuster } from './lab-outcome.ts'
import { checkedToken } from './token.ts'

/** How a machine gets muster: from an ISO, or as a package on its existing OS. */
type InstallMethod = 'iso' | 'package'

/** How long the voucher in the file is valid. */
const voucherDays = 30

/** By default, the voucher admits this many machines in addition to those that bootstrap the cluster. */
const spareMachines = 2

/** The flags that describe a new site. */
export const newSiteFlags: Readonly<Record<string, Flag>> = {
  machines: { type: 'string', value: 'N', summary: 'number of machines that bootstrap the cluster' },
  witness: {
    group: 'Installation',
    type: 'string',
    value: 'MEMORY',
    summary: 'with --machines 2: a third machine with at most this much, such as 4GB, is the witness',
  },
  join: {
    group: 'Installation',
    type: 'string',
    value: 'N',
    summary: `number of machines that may join within ${voucherDays} days (default: --machines plus ${spareMachines})`,
  },
  with: {
    group: 'Installation',
    type: 'string',
    value: 'METHOD',
    choices: ['iso', 'package'],
    summary: 'install from an ISO, or as a package on an existing OS',
  },
  'ssh-key': {
    type: 'string',
    value: 'KEY',
    multiple: true,
    summary: 'SSH key for admin (`iso` only): a public key, a file, github:NAME, or none',
  },
  encrypt: {
    group: 'Installation',
    type: 'string',
    value: 'HOW',
    choices: ['tpm', 'none'],
    summary: 'disk encryption, which needs Secure Boot and a TPM 2.0 (`iso` only; in a script, none)',
  },
  erase: {
    type: 'string',
    value: 'WHEN',
    choices: ['ask', 'always'],
    summary: 'erase a disk with another system (in a script, ask)',
  },
  address: { type: 'string', value: 'IP', summary: 'a free address on the LAN for the applications' },
  'api-address': {
    group: 'Network',
    type: 'string',
    value: 'IP',
    summary: 'a free address on the LAN, at which kubectl reaches any server',
  },
  'webhook-url': {
    group: 'Alerts',
    type: 'string',
    value: 'URL',
    summary: 'where alerts go: ntfy, Slack, Alertmanager or JSON (in a script, none)',
  },
  'heartbeat-url': {
    group: 'Alerts',
    type: 'string',
    value: 'URL',
    summary: 'a URL that expects a call every 5 minutes (in a script, none)',
  },
  ...relayFlag,
  ...inGroup('Operator key', lockFlags),
}

export const configInitCommand: Command = {
  path: ['config', 'init'],
  isUnlisted: true,
  summary: 'Create the configuration, token and operator key for a new site',
  description: `Prompts for anything not given as a flag, and prints the next steps when it is done. The file contains the token
and a voucher, so it is readable only by you. Existing files are never overwritten.`,
  positionals: [{ name: 'FILE', optional: true }],
  flags: {
    name: {
      type: 'string',
      mayBeEmpty: true,
      value: 'NAME',
      default: 'site',
      summary: 'display name of the site',
    },
    ...newSiteFlags,
    'operator-key': {
      group: 'Operator key',
      type: 'string',
      value: 'FILE',
      default: 'muster-operator.key',
      summary: 'file for the operator key',
    },
  },
  examples: [
    'muster config init',
    'muster config init site.yaml --machines 3 --with iso --ssh-key ~/.ssh/id_ed25519.pub',
  ],
  run: init,
}

async function init(invocation: Invocation): Promise<void> {
  const { flags, words, terminal } = invocation
  const [path = 'site.yaml'] = words
  refuseExisting(path)
  const keyPath = flags.text('operator-key') ?? ''
  // Only `muster init` asks about these.
  const unasked = Object.entries({ erase: 'ask', 'webhook-url': 'none', 'heartbeat-url': 'none' })
  const answered = unasked.reduce((all, [flag, usual]) => all.with(flag, all.text(flag) ?? usual), flags)
  using asker = askerOf({ ...invocation, flags: answered })
  const { text, operatorKey, method, isEncrypted } = await askForSite(invocation, asker, path)
  // The prompt for a passphrase must have the terminal to itself.
  asker[Symbol.dispose]()
  await writeNewKey(invocation, keyPath, operatorKey)
  try {
    writeFileSync(path, text, { mode: 0o600, flag: 'wx', flush: true })
  } catch (error) {
    // Without the configuration, the key is useless.
    rmSync(keyPath, { force: true })
    refuseExisting(path)
    throw unreadable(path, error)
  }
  terminal.stderr.write(nextSteps({ path, keyPath, method, isEncrypted, hasRelay: flags.isSet('relay') }))
}

export interface SiteDraft extends Pick<Site, 'method' | 'isEncrypted' | 'machines'> {
  readonly text: string
  readonly operatorKey: OperatorKey
}

/** Asks what the flags leave open, and makes the configuration and key of a new site. It writes nothing. */
export async function askForSite(
  invocation: Invocation,
  asker: Asker,
  path: string,
  extend = (text: string): string => text,
): Promise<SiteDraft> {
  const draft = await draftSite(invocation, asker)
  const text = extend(draft.text)
  await refuseFaults(path, text, draft.method, invocation.terminal)
  return { ...draft, text }
}

/** The same, for a caller that adds to the configuration before it is validated. */
export async function draftSite(invocation: Invocation, asker: Pick<Asker, 'ask'>): Promise<SiteDraft> {
  const { flags, terminal } = invocation
  const relays = await relaysOf(flags)
  const answer = (flag: string, question: string, usual: string): Promise<string> =>
    asker.ask({ flag, question, usual })
  const full = wholeNumber(
    'machines',
    await answer('machines', 'How many machines will bootstrap the cluster?', '3'),
    1,
    membersMax,
  )
  if (full !== 2 && flags.isSet('witness')) throw usage('--witness needs --machines 2')
  if (full === 2) terminal.stderr.write(twoMachines)
  const witness = full === 2 ? await asker.ask(witnessQuestion) : 'none'
  if (!witnessQuestion.form[0].test(witness)) throw usage(`--witness: answer ${witnessQuestion.form[1]}`)
  const machines = witness === 'none' ? full : 3
  const join = wholeNumber(
    'join',
    flags.text('join') ?? String(machines + spareMachines),
    machines,
    membersMax,
  )
  const method = (await answer(
    'with',
    'Install from an `iso`, or as a `package` on an existing OS?',
    'iso',
  )) as InstallMethod
  const sshKeys =
    method === 'iso'
      ? await sshKeysOf(invocation, (usual) => answer('ssh-key', 'Which SSH key may log in?', usual))
      : []
  if (method !== 'iso' && flags.text('erase') === 'always') throw usage('--erase always needs --with iso')
  const erases = method === 'iso' && (await asker.ask(eraseQuestion)) === 'always'
  const isAsked = method === 'iso' && (terminal.stdin.isTTY === true || flags.isSet('encrypt'))
  if (!isAsked && flags.text('encrypt') === 'tpm') throw usage('--encrypt tpm needs --with iso')
  const isEncrypted = isAsked && (await answer('encrypt', encryptionQuestion, 'none')) === 'tpm'
  const alerts = await alertLinesOf(asker)
  const { newNetwork } = await import('../../client/operator.ts')
  const { voucherFor } = await import('../../client/admission.ts')
  const name = flags.text('name') ?? ''
  const { token, operatorKey } = checkedToken(() =>
    newNetwork({
      name,
      bootstrap: { mode: 'expect', expect: machines },
      relays,
      isShort: true,
    }),
  )
  const until = new Date(Date.now() + voucherDays * 86_400_000)
  const voucher = await voucherFor({ open: async () => operatorKey }, { token }, join, until)
  const text = siteText({
    name,
    machines,
    witness,
    join,
    until,
    token,
    voucher,
    sshKeys,
    method,
    isEncrypted,
    erases,
    address: flags.text('address'),
    apiAddress: flags.text('api-address'),
    alerts,
  })
  return { text, operatorKey, method, isEncrypted, machines }
}

/** Throws ERR_USAGE if the file exists. */
function refuseExisting(path: string): void {
  if (existsSync(path)) throw usage(`${path} already exists: move it, or choose another file name`)
}

const twoMachines = `Two machines are one server and one worker, because two servers would both stop when one fails.
  If the worker fails, the site goes on.
  If the server fails, running pods go on, but none starts or moves until it is back, or you run \`muster recover\`.
With a small third machine as a witness, both are servers, and the site survives the loss of any one.
--witness 4GB writes the rule for it: see docs/guides/nodes.md#two-machines-and-a-witness.
`

const witnessQuestion = {
  flag: 'witness',
  question: 'How much memory does the witness have, such as 4GB (the others need more), or `none`?',
  usual: 'none',
  isFollowUp: true,
  form: [/^(none|[1-9]\d* ?GB)$/, 'with a size such as 4GB, or none'],
} as const

const eraseQuestion = {
  flag: 'erase',
  question: 'If a disk holds another system, such as Windows: `ask` first, or `always` erase it?',
  usual: 'ask',
  isOptional: true,
}

const encryptionQuestion = 'Encrypt the disks with the `tpm` (needs Secure Boot and a TPM 2.0), or `none`?'

const alertQuestions = {
  'webhook-url': 'Which URL gets alerts: of ntfy, Slack, Alertmanager or your own, or `none`?',
  'heartbeat-url': 'Which URL gets a heartbeat, to notice a dead site, or `none`?',
}

async function alertLinesOf(asker: Pick<Asker, 'ask'>): Promise<string> {
  const form = [/^(none|https?:\/\/\S+)$/, 'with a URL that begins with https://, or none'] as const
  let lines = ''
  for (const [flag, question] of Object.entries(alertQuestions)) {
    const url = await asker.ask({ flag, question, usual: 'none', isFollowUp: true, form })
    if (url !== 'none') lines += `    ${flag.replace('-', '_')}: ${JSON.stringify(url)}\n`
  }
  return lines
}

interface Site {
  readonly name: string
  readonly machines: number
  /** Its memory, or `none`. */
  readonly witness: string
  readonly join: number
  readonly until: Date
  readonly token: string
  readonly voucher: string
  readonly sshKeys: readonly string[]
  readonly method: InstallMethod
  readonly isEncrypted: boolean
  readonly erases: boolean
  readonly address: string | undefined
  readonly apiAddress: string | undefined
  /** The lines of `muster.alerts`. */
  readonly alerts: string
}

function siteText({
  name,
  machines,
  witness,
  join,
  until,
  token,
  voucher,
  sshKeys,
  method,
  isEncrypted,
  erases,
  address,
  apiAddress,
  alerts,
}: Site): string {
  const users = `# Log in with \`ssh admin@ADDRESS\`. The admin group grants sudo.
users:
  - name: admin
    groups: [admin]
    ssh_authorized_keys:
${sshKeys.map((key) => `      - ${JSON.stringify(key)}\n`).join('')}`
  const install = [
    isEncrypted && '  encrypt: tpm   # docs/guides/secure-boot.md\n',
    erases && '  wipe: foreign   # ERASES a disk with another system, without asking\n',
    sshKeys.length === 0 && '  nousers: true   # no SSH login; add `users` for one\n',
  ]
  const k3s =
    (apiAddress === undefined ? '' : `    api_address: ${JSON.stringify(apiAddress)}\n`) +
    podNetworkText(join)
  const system = `hostname: "node-{{ trunc 4 .MachineID }}"

${sshKeys.length === 0 ? '' : users}ssh_pwauth: false   # SSH accepts only keys

# A machine that boots the ISO installs to an empty disk, unattended.
install:
  auto: true
  device: auto
  reboot: true
${install.filter(Boolean).join('')}
`
  const rules = `machines:   # docs/guides/unlike-machines.md
  - name: witness
    match: {max_memory: ${witness}}
    muster: {roles: [witness]}

`
  return `#cloud-config
# Site "${name}". Use the same file on every machine. Anyone who has it can join, so keep it secret.
# All settings: docs/reference/configuration.md
${method === 'iso' ? system : ''}${witness === 'none' ? '' : rules}muster:
  # The shared network secret. The cluster bootstraps once ${machines === 1 ? 'one machine is' : `${machines} machines are`} up.
  token: ${token}
  # Lets ${join} machines join until ${until.toISOString().slice(0, 10)}. After that, use a new voucher or \`muster node admit\`.
  voucher: ${voucher}
  # Number of servers (control-plane nodes).
  control_plane: ${machines < 3 ? 1 : 3}
${address === undefined ? '' : `  address: ${JSON.stringify(address)}   # docs/guides/address.md\n`}${alerts && `  alerts:   # docs/guides/alerts.md\n${alerts}`}${k3s && `  k3s:\n${k3s}`}`
}

/** A larger pod network, unless the default one lets the site double. The overlay's default has room for any site. */
function podNetworkText(machines: number): string {
  if (2 * machines <= (podCapacity(defaultSpec.k3s) ?? 0)) return ''
  const clusterCidr = podNetworkFor(machines)
  return `    # The pod network, with room for ${podCapacity({ ...defaultSpec.k3s, clusterCidr })} nodes. It cannot be changed after bootstrap.
    cluster_cidr: ${clusterCidr}
`
}

/** Validates the text before it is written, to catch mistakes such as a malformed SSH key. Throws ERR_CONFIG_INVALID. */
async function refuseFaults(
  path: string,
  text: string,
  method: InstallMethod,
  { stderr }: Invocation['terminal'],
): Promise<void> {
  const { formatDiagnostic, placeholderMessage } = await import('../../config/index.ts')
  const { validateConfig } = await import('../../client/validate-config.ts')
  // Those of a template are filled in afterwards, and nothing takes the file until then.
  const diagnostics = validateConfig(
    [{ path, text }],
    method === 'iso' ? 'machine' : 'agent',
  ).diagnostics.filter(({ message }) => message !== placeholderMessage)
  for (const each of diagnostics) stderr.write(`${formatDiagnostic(each, { colour: false })}\n`)
  const count = diagnostics.filter(({ severity }) => severity === 'error').length
  if (count > 0) throw new MusterError('ERR_CONFIG_INVALID', { count })
}

export function packageSteps(path: string): string {
  return `  on each machine, with k3s in /usr/local/bin
                                   sudo install -D -m 600 ${path} /etc/muster/site.yaml
                                   sudo apt install ./muster_….deb`
}

function nextSteps({
  path,
  keyPath,
  method,
  isEncrypted,
  hasRelay,
}: {
  path: string
  keyPath: string
  method: InstallMethod
  isEncrypted: boolean
  hasRelay: boolean
}): string {
  const muster = spelledMuster()
  const build = `  build the ISO                    ${muster} image build --config ${path} --k3s ${k3sVersion}`
  const isoSteps = isEncrypted
    ? `  make the Secure Boot keys        ${muster} image keys keys
${build} --secure-boot keys
  in each machine's firmware       enable the TPM, and put Secure Boot into setup mode`
    : `${build}
  or use an existing ISO           ${muster} image inject muster.iso --config ${path}`
  const steps =
    method === 'iso'
      ? `${isoSteps}
  boot each machine from the ISO, then check
                                   ${muster} --host admin@ADDRESS status`
      : `${packageSteps(path)}
  then check                       sudo muster status`
  const relaySteps = `  make the relay's key             ${muster} relay key --config ${path} >> relay.keys
  copy it to the relay, and run    muster relay --keys relay.keys
`
  return `Wrote ${path}, the configuration for every machine.
Wrote ${keyPath}, which signs cluster changes. Keep it off the nodes and back it up: it cannot be recreated.

Next:
${hasRelay ? relaySteps : ''}${steps}
`
}
