import type { MusterClient } from '../../client/client.ts'
import type { ChangeResult } from '../../client/types.ts'
import { afterKeyRemoval, banNodes, keepKeysFlag, reportRotation } from '../revocation.ts'
import type { Admission } from '../../core/model/access.ts'
import type { ExitCode } from '../../errors/index.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { spanMs, usage, wholeNumber } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { reportOutcome } from '../outcome.ts'
import { formatOf, printResource } from '../render.ts'
import { reportExposure } from '../report-exposure.ts'
import { accessText } from './access-text.ts'
import { printingNewToken } from '../new-token.ts'

const requestFlags = { ...signingFlags, ...agentFlags }

/** Commands that decide who belongs to the cluster. */
export const accessCommands: readonly Command[] = [
  {
    path: ['access'],
    subject: 'agent',
    summary: 'Show the admission policy, operator keys, pending nodes and bans',
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster access'],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      const access = await client.access(optionsOf(invocation))
      const { readOperatorKey } = await import('../../client/operator.ts')
      const path = invocation.site?.path('operatorKey')
      // Reading the settings needs no key.
      const own = path === undefined ? undefined : await readOperatorKey(path).catch(() => undefined)
      await printResource(invocation.terminal, formatOf(invocation), access, (view) =>
        accessText(access, view, own?.publicKey),
      )
    },
  },
  {
    path: ['node', 'admit'],
    subject: 'agent',
    summary: 'Admit pending nodes to the cluster',
    description: `NODE is the fingerprint that the machine's console shows, its hostname, or its node id. \`muster access\` lists the
pending nodes. Check the fingerprint: anyone who has the token can choose any hostname.`,
    positionals: [{ name: 'NODE', rest: true }],
    flags: requestFlags,
    examples: ['muster node admit 12ab-34cd-56ef-7890'],
    run: async (invocation) => {
      const { stderr } = invocation.terminal
      const client = await clientOf(invocation)
      const options = optionsOf(invocation, (event) => {
        if (event.type === 'admitted') stderr.write(`${event.node.name}: admitted\n`)
      })
      await client.admit(invocation.words, options)
      stderr.write('`muster get nodes` shows when it has joined\n')
    },
  },
  {
    path: ['node', 'ban'],
    subject: 'agent',
    distrustsNodes: true,
    summary: 'Ban nodes immediately and permanently, for example stolen ones',
    description: `Every other node cuts them off as soon as it learns of the ban: peer connections, overlay, Kubernetes API and etcd.
Without --force, the voters must first agree that the cluster keeps its quorum.
Their identities can never rejoin. The command then rotates the token, and prints the new one: earlier install media
stop working. Last, it replaces the keys of Kubernetes as \`muster rekey\` does, so all pods restart. A terminal is asked
first. If it is interrupted, run it again. For a dead machine, use \`muster node remove\`.`,
    positionals: [{ name: 'NODE', rest: true }],
    flags: {
      force: { type: 'boolean', summary: 'ban even if the cluster loses quorum' },
      ...keepKeysFlag,
      ...requestFlags,
    },
    examples: ['muster node ban edge-3'],
    run: banNodes,
  },
  {
    path: ['node', 'unblock'],
    subject: 'agent',
    summary: 'Unblock the IP addresses of a banned node',
    description: `A ban also blocks the node's IP addresses, which DHCP may later give to another computer. NODE is the name or id of a
banned node, or one of its addresses; \`muster access\` lists them. The node itself stays banned.`,
    positionals: [{ name: 'NODE', rest: true }],
    flags: requestFlags,
    examples: ['muster node unblock edge-3'],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      const result = await client.unblock(invocation.words, optionsOf(invocation))
      return reportOutcome(invocation, result, `${invocation.words.join(', ')}: unblocked`)
    },
  },
  {
    path: ['admission'],
    subject: 'agent',
    summary: 'Set the admission policy for new nodes',
    description: `\`open\`: any machine with the token may join. \`approve\`: only machines that you admit (\`muster node admit\`).
\`voucher\`: also machines with a voucher in their configuration (\`muster voucher new\`). Existing nodes stay.`,
    positionals: [{ name: 'POLICY', choices: ['open', 'approve', 'voucher'] }],
    flags: requestFlags,
    examples: ['muster admission voucher'],
    run: async (invocation) => {
      const admission = invocation.words[0] as Admission
      const result = await setAdmission(invocation, admission)
      return reportOutcome(
        invocation,
        result,
        `admission is ${admission}: ${nextSteps[admission]}`,
        'set the previous policy through the same node',
      )
    },
  },
  {
    path: ['voucher', 'new'],
    subject: 'agent',
    summary: 'Create a voucher: a signed permission for up to N machines to join unattended',
    description: `Put the same voucher into the configuration of all these machines (\`muster: voucher:\`). It is valid for the site
whose token is in --token-file or, without that flag, for the site of the agent. In a site folder, it also goes into
site.yaml.`,
    flags: {
      machines: { type: 'string', value: 'N', summary: 'how many machines may join with it' },
      until: {
        type: 'string',
        value: 'WHEN',
        default: '30d',
        summary: 'expiry: a date such as 2027-01-31, or a duration such as 30d or 12h',
      },
      'token-file': { type: 'string', value: 'FILE', summary: "file with the site's token (`-` for stdin)" },
      ...requestFlags,
    },
    examples: ['muster voucher new --machines 3'],
    run: newVoucher,
  },
  {
    path: ['token', 'rotate'],
    subject: 'agent',
    summary: 'Rotate the network token, so that no machine can join with the old one',
    description: `Existing nodes get the new secret from each other, including those that are offline now. Prints the new token: put it
into the configuration and install media of new machines.`,
    flags: requestFlags,
    examples: ['muster token rotate'],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      return reportRotation(
        invocation,
        await printingNewToken(invocation, (options) => client.rotateToken(options)),
      )
    },
  },
  {
    path: ['token', 'show'],
    subject: 'agent',
    summary: 'Print the current network token',
    description:
      'It is a secret. After `muster token rotate`, the configuration files on the nodes still have the old one.',
    flags: agentFlags,
    examples: ['muster token show'],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      invocation.terminal.stdout.write(`${await client.token(optionsOf(invocation))}\n`)
      if (invocation.site) await (await import('../site-updates.ts')).updateSite(invocation, invocation.site)
    },
  },
  {
    path: ['operator', 'add'],
    subject: 'agent',
    summary: 'Add an operator key',
    description: 'KEY is a key file, or the public key that `muster key show` prints.',
    positionals: [{ name: 'KEY' }],
    flags: requestFlags,
    examples: ['muster operator add second.key'],
    run: (invocation) => changeOperatorKeys(invocation, 'addOperatorKey'),
  },
  {
    path: ['operator', 'remove'],
    removesKeys: true,
    subject: 'agent',
    summary: 'Revoke an operator key that is lost or compromised',
    description: `KEY is the prefix that \`muster access\` shows, or the key file. Sign with a different key, which proves that you still
have one. The command then rotates the token, prints the new one, and replaces the keys of the site folder. Last, it
replaces the keys of Kubernetes as \`muster rekey\` does, so all pods restart. A terminal is asked first.`,
    positionals: [{ name: 'KEY' }],
    flags: { ...keepKeysFlag, ...requestFlags },
    examples: [
      'muster operator remove 3f9c0a7be512',
      'muster operator remove 3f9c0a7be512 --operator-key second.key',
    ],
    run: (invocation) => changeOperatorKeys(invocation, 'removeOperatorKey'),
  },
]

/** What to do after the admission policy has changed. */
const nextSteps: Readonly<Record<Admission, string>> = {
  open: 'any machine with the token can join',
  approve: '`muster access` lists pending nodes, and `muster node admit` admits them',
  voucher: '`muster voucher new` creates a voucher for new machines',
}

/** In a site folder, any operator key may admit the nodes. The folder's token then names that key. */
async function setAdmission(invocation: Invocation, admission: Admission): Promise<ChangeResult> {
  const { site, flags } = invocation
  const client = await clientOf(invocation)
  const result = await client.setAdmission(admission, {
    ...optionsOf(invocation),
    takesOver: site !== undefined,
  })
  if (site && admission !== 'open')
    await (
      await import('../../client/folder/update.ts')
    ).nameKeyInToken(site, flags.text('operator-key') ?? '')
  return result
}

async function changeOperatorKeys(
  invocation: Invocation,
  method: keyof MusterClient & `${string}OperatorKey`,
): Promise<ExitCode | void> {
  const client = await clientOf(invocation)
  const { site, words } = invocation
  const before = site && (await client.access(optionsOf(invocation))).operators
  const { changeOperators, operatorsOf } = await import('../../client/folder/vault.ts')
  const { findOperatorKey, publicKeyOf } = await import('../../client/access.ts')
  const vault = method === 'removeOperatorKey' ? site?.local().vault : undefined
  const reader = vault && findOperatorKey(words[0] ?? '', operatorsOf(vault))
  if (site && reader !== undefined && before?.includes(reader) === false) {
    await changeOperators(site, [reader], false)
    invocation.terminal.stderr.write(
      "The cluster does not have that key, and now the folder's secrets do not either.\n",
    )
    return afterKeyRemoval(invocation)
  }
  const result = await client[method](words[0] ?? '', optionsOf(invocation))
  if (site && before) {
    // Only a key that was typed gets the folder's secrets, and none that a node reports.
    if (method === 'addOperatorKey') await changeOperators(site, [await publicKeyOf(words[0] ?? '')], true)
    else
      await changeOperators(
        site,
        before.filter((key) => !result.operators.includes(key)),
        false,
      )
  }
  const count = result.operators.length
  const code = reportOutcome(
    invocation,
    result,
    `the cluster has ${count} operator ${count === 1 ? 'key' : 'keys'}`,
  )
  if (method === 'addOperatorKey') return code
  if (code === 0) return afterKeyRemoval(invocation)
  invocation.terminal.stderr.write(
    'Then run the command again, which replaces the token and the other keys.\n',
  )
  return code
}

async function newVoucher(invocation: Invocation): Promise<void> {
  const { flags, terminal, site, host } = invocation
  const machines = wholeNumber('machines', flags.text('machines') ?? '', 1, 4_096)
  const until = dateOf(flags.text('until') ?? '')
  const file = flags.text('token-file')
  if (file !== undefined && file !== '-') reportExposure(terminal, file, 'use the token in it')
  const { isTokenOf, saveSecrets } = await import('../../client/folder/config.ts')
  const { hasCluster, noteBootstrapRight } = await import('../../client/folder/cluster.ts')
  const { usableConfig } = await import('../../client/folder/tokens.ts')
  if (
    site &&
    file === undefined &&
    (await (
      await import('../../client/folder/update.ts')
    ).lacksTokenKey(site, flags.text('operator-key') ?? ''))
  ) {
    const { admission } = await (await clientOf(invocation)).access(optionsOf(invocation))
    await setAdmission(invocation, admission)
  }
  // The folder's token will do, so that an expired voucher can be renewed before any machine runs.
  const namesAgent = host !== undefined || flags.isSet('socket') || flags.isSet('root')
  const ofFolder = site && !namesAgent ? usableConfig(site).token : undefined
  const token = file === undefined ? ofFolder : readSavedText(file === '-' ? 0 : file)
  const client = await clientOf(invocation)
  const voucher = await client.createVoucher({ ...optionsOf(invocation), machines, until, token })
  terminal.stdout.write(`${voucher}\n`)
  if (site && isTokenOf(site, token ?? (await client.token(optionsOf(invocation))))) {
    await saveSecrets(site, { voucher })
    if (hasCluster(site)) await noteBootstrapRight(site)
    terminal.stderr.write(
      'site.yaml has the new voucher. Run `muster iso` before you install another machine.\n',
    )
  }
  const count = machines === 1 ? '1 machine' : `${machines} machines`
  terminal.stderr.write(`${count} may join with this voucher until ${until.toISOString().slice(0, 10)}\n`)
}

/** A date, or a duration from now. Throws ERR_USAGE. */
function dateOf(text: string): Date {
  const span = spanMs(text)
  if (span !== undefined) return new Date(Date.now() + span)
  const date = /^\d{4}-\d\d-\d\d/.test(text) ? new Date(text) : new Date(Number.NaN)
  if (Number.isNaN(date.getTime()))
    throw usage(`--until must be a date such as 2027-01-31 or a duration such as 30d, not '${text}'`)
  if (date.getTime() < Date.now()) throw usage(`--until ${text} is in the past`)
  return date
}
