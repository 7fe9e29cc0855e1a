import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { membersMax } from '../../core/model/limits.ts'
import { MusterError, unreadable } from '../../errors/index.ts'
import { usage, wholeNumber } from '../arguments.ts'
import type { Command, Invocation } from '../command.ts'
import { k3sVersion } from '../k3s-release.ts'
import { askerOf } from '../questions.ts'
import { lockFlags, writeNewKey } from './key.ts'
import { spelledMuster } from './lab-outcome.ts'

/** How a machine gets muster: from an ISO that installs it, or from a package on the system that it has. */
type Way = 'iso' | 'package'

/** How long the voucher in the file lets machines in. */
const voucherDays = 30

/** Machines beyond those that found the cluster for which the voucher is good, unless another number is given. */
const spareMachines = 2

export const configInitCommand: Command = {
  path: ['config', 'init'],
  summary: 'Write the configuration of a new site, with its token, and the operator key',
  description: `Asks at the terminal for what no flag says. The file holds the token and a voucher, so only you can read it. No
file is ever replaced. Afterwards it says what comes next.`,
  positionals: [{ name: 'FILE', optional: true }],
  flags: {
    name: { type: 'string', value: 'NAME', default: 'site', summary: 'name of the site, for people to read' },
    machines: { type: 'string', value: 'N', summary: 'how many machines found the cluster' },
    join: {
      type: 'string',
      value: 'N',
      summary: `how many may join within ${voucherDays} days (default: ${spareMachines} more than found it)`,
    },
    with: {
      type: 'string',
      value: 'WAY',
      choices: ['iso', 'package'],
      summary: 'an ISO installs them, or they get a package on the system that they have',
    },
    'ssh-key': {
      type: 'string',
      value: 'KEY',
      multiple: true,
      summary: 'who may log in (`iso`): a public key, its file, or github:NAME',
    },
    key: {
      type: 'string',
      value: 'FILE',
      default: 'muster-operator.key',
      summary: 'file for the operator key',
    },
    ...lockFlags,
  },
  examples: [
    'muster config init',
    'muster config init site.yaml --machines 3 --with iso --ssh-key github:NAME',
  ],
  run: init,
}

async function init(invocation: Invocation): Promise<void> {
  const { flags, words, terminal } = invocation
  const [path = 'site.yaml'] = words
  refusePresent(path)
  const keyPath = flags.text('key') ?? ''
  using asker = askerOf(invocation)
  const answer = (flag: string, question: string, usual: string): Promise<string> =>
    asker.ask({ flag, question, usual })
  const machines = wholeNumber(
    'machines',
    await answer('machines', 'How many machines found the cluster?', '3'),
    1,
    membersMax,
  )
  const join = wholeNumber(
    'join',
    flags.text('join') ?? String(machines + spareMachines),
    machines,
    membersMax,
  )
  const way = wayOf(
    await answer('with', 'Do they get muster from an `iso` that installs them, or a `package`?', 'iso'),
  )
  const sshKeys =
    way === 'iso'
      ? await sshKeysOf(invocation, (usual) => answer('ssh-key', 'Which SSH key may log in?', usual))
      : []
  const { newNetwork } = await import('../../agent/api/operator.ts')
  const { voucherFor } = await import('../../agent/api/admission.ts')
  const name = flags.text('name') ?? ''
  // A new site has no machine with muster 0.1.0.
  const { token, operatorKey } = newNetwork({
    name,
    bootstrap: { mode: 'expect', expect: machines },
    isShort: true,
  })
  const until = new Date(Date.now() + voucherDays * 86_400_000)
  const voucher = await voucherFor({ open: async () => operatorKey }, { token }, join, until)
  const text = siteText({ name, machines, join, until, token, voucher, sshKeys, way })
  await refuseFaults(path, text, way, terminal)
  await writeNewKey(invocation, keyPath, operatorKey)
  try {
    writeFileSync(path, text, { mode: 0o600, flag: 'wx', flush: true })
  } catch (error) {
    // Nothing knows this key.
    rmSync(keyPath, { force: true })
    refusePresent(path)
    throw unreadable(path, error)
  }
  terminal.stderr.write(nextSteps({ path, keyPath, way }))
}

/** Throws ERR_USAGE if the file exists. */
function refusePresent(path: string): void {
  if (existsSync(path)) throw usage(`${path} exists, and is not replaced: move it, or name another file`)
}

function wayOf(text: string): Way {
  if (text === 'iso' || text === 'package') return text
  throw usage(`--with must be iso or package, not '${text}'`)
}

/** The SSH keys of the flags, or what is answered, where the user's own key is the usual answer. */
async function sshKeysOf(
  { flags }: Invocation,
  ask: (usual: string) => Promise<string>,
): Promise<readonly string[]> {
  const given = flags.texts('ssh-key')
  const own = ['id_ed25519', 'id_ecdsa', 'id_rsa'].map((name) => join(homedir(), '.ssh', `${name}.pub`))
  const named = given.length > 0 ? given : [await ask(own.find((file) => existsSync(file)) ?? '')]
  return named.map((text) => {
    if (text.includes(' ') || /^\w+:/.test(text)) return text.trim()
    try {
      return readFileSync(text.replace(/^~(?=\/)/, homedir()), 'utf8').trim()
    } catch (error) {
      throw unreadable(text, error)
    }
  })
}

interface Site {
  readonly name: string
  readonly machines: number
  readonly join: number
  readonly until: Date
  readonly token: string
  readonly voucher: string
  readonly sshKeys: readonly string[]
  readonly way: Way
}

function siteText({ name, machines, join, until, token, voucher, sshKeys, way }: Site): string {
  const system = `hostname: "node-{{ trunc 4 .MachineID }}"

# Who may log in: \`ssh admin@ADDRESS\`. The group lets admin use sudo.
users:
  - name: admin
    groups: [admin]
    ssh_authorized_keys:
${sshKeys.map((key) => `      - ${JSON.stringify(key)}\n`).join('')}ssh_pwauth: false   # over SSH, only keys

# The ISO installs itself on an empty disk of each machine that starts from it.
install:
  auto: true
  device: auto
  reboot: true

`
  return `#cloud-config
# The site "${name}": the same file on every machine. Whoever has it can join, so keep it as safe as a key.
# All settings: docs/configuration.md
${way === 'iso' ? system : ''}muster:
  # The shared secret of the network. ${machines === 1 ? 'One machine founds' : `${machines} machines found`} the cluster: fewer wait, and say so.
  token: ${token}
  # Lets ${join} machines join until ${until.toISOString().slice(0, 10)}. Later ones need a new voucher, or \`muster admit\`.
  voucher: ${voucher}
  # How many of them run the control plane.
  control_plane: ${machines < 3 ? 1 : 3}
`
}

/** Nothing is written that a machine would refuse, such as an SSH key that is none. Throws ERR_CONFIG_INVALID. */
async function refuseFaults(
  path: string,
  text: string,
  way: Way,
  { stderr }: Invocation['terminal'],
): Promise<void> {
  const { formatDiagnostic, readConfig } = await import('../../config/index.ts')
  const { installRule } = await import('../../os/install/install-options.ts')
  const { tokenRule } = await import('../../agent/token-config.ts')
  const { loginRule } = await import('../../os/image/login-rule.ts')
  const rules = way === 'iso' ? [installRule, tokenRule, loginRule] : [tokenRule]
  const { diagnostics } = readConfig([{ path, text }], way === 'iso' ? 'machine' : 'agent', rules)
  for (const each of diagnostics) stderr.write(`${formatDiagnostic(each, { colour: false })}\n`)
  const count = diagnostics.filter(({ severity }) => severity === 'error').length
  if (count > 0) throw new MusterError('ERR_CONFIG_INVALID', { count })
}

function nextSteps({ path, keyPath, way }: { path: string; keyPath: string; way: Way }): string {
  const muster = spelledMuster()
  const steps =
    way === 'iso'
      ? `  build the ISO, in a checkout     sudo npm run image -- --config ${path} --k3s ${k3sVersion}
  or use a finished one            ${muster} image inject muster.iso --config ${path}
  start each machine from the ISO, then look
                                   ${muster} --host admin@ADDRESS status`
      : `  on each machine, with k3s in /usr/local/bin
                                   sudo install -D -m 600 ${path} /etc/muster/site.yaml
                                   sudo apt install ./muster_….deb
  then look                        sudo muster status`
  return `${path} is the configuration of all machines.
${keyPath} signs changes of the cluster. Keep it on no machine, and a copy of it: nothing replaces it.

Next:
${steps}
`
}
