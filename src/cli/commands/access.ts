import { setTimeout as sleep } from 'node:timers/promises'
import type { KeyFile } from '../../agent/api/operator.ts'
import type {
  AccessResource,
  MemberList,
  OrderRequest,
  OrderResource,
  TokenResource,
} from '../../agent/api/resources.ts'
import { sortedIds } from '../../core/model/ids.ts'
import { MusterError } from '../../errors.ts'
import { readSavedText } from '../../saved-text.ts'
import { ask, requireOperator, socketOf } from '../agent-access.ts'
import { spanMs, usage, wholeNumber } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { requireOperatorKey, signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { confirm, showNodes } from '../review.ts'
import { tellExposure } from '../tell-exposure.ts'
import { accessText } from './access-text.ts'
import { noMajorityText } from './no-majority.ts'

const orderFlags = { ...signingFlags, ...agentFlags }

/** How long to wait until the voters have carried out an order. */
const [carriedOutWithinMs, askIntervalMs] = [10_000, 250]

/** Commands that decide who belongs to the cluster. */
export const accessCommands: readonly Command[] = [
  {
    path: ['access'],
    subject: 'agent',
    summary: 'Show who may come into the cluster, and which machines wait outside',
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster access'],
    run: async (invocation) => {
      const access = await ask<AccessResource>(invocation, '/v1/access')
      await printResource(invocation.terminal, formatOf(invocation), access, (view) =>
        accessText(access, view),
      )
    },
  },
  {
    path: ['admit'],
    subject: 'agent',
    summary: 'Let machines into the cluster',
    description: `MACHINE is the fingerprint that the console of the machine shows, its hostname, or its id (\`muster access\`
lists those that wait). Compare the fingerprint: anybody with the token can have any hostname.`,
    positionals: [{ name: 'MACHINE', rest: true }],
    flags: orderFlags,
    examples: ['muster admit 12ab-34cd-56ef-7890 --key muster-operator.key'],
    run: async (invocation) => {
      const { admitOrder, fingerprint } = await import('../../agent/api/admission.ts')
      const { key, present } = await begin(invocation)
      // Check all names before anybody is let in.
      const subjects = invocation.words.map((wanted) =>
        guestOf(wanted, present, fingerprint, '`muster access` lists those that wait'),
      )
      if (await showNodes(invocation, 'The request admits:', named(invocation, subjects)))
        await confirm(invocation)
      const { stderr } = invocation.terminal
      for (const [index, subject] of subjects.entries()) {
        await post(invocation, await admitOrder(key, present, subject))
        stderr.write(`${invocation.words[index]} may come in\n`)
      }
      stderr.write('`muster get members` shows when the plan has a place for it\n')
    },
  },
  {
    path: ['ban'],
    subject: 'agent',
    summary: 'Put machines out of the cluster at once and for good, for example stolen ones',
    description: `The others cut them off as soon as they hear of it: links, overlay, API and etcd. They never come in again with
their keys. A stolen machine knows the token, and perhaps a voucher: unless you let in each machine yourself
(\`admission approve\`), end both with \`muster token rotate\`.`,
    positionals: [{ name: 'NODE', rest: true }],
    flags: {
      force: { type: 'boolean', summary: 'also if the cluster loses a majority by it' },
      ...orderFlags,
    },
    examples: ['muster ban edge-3 --key muster-operator.key'],
    run: async (invocation) => {
      const { banOrder, fingerprint } = await import('../../agent/api/admission.ts')
      const { key, present } = await begin(invocation)
      const { items } = await ask<MemberList>(invocation, '/v1/members')
      const subjects = invocation.words.map(
        (wanted) =>
          memberOf(wanted, items) ??
          guestOf(wanted, present, fingerprint, '`muster get members` and `muster access` list them'),
      )
      await showNodes(invocation, 'The request bans:', named(invocation, subjects))
      await post(invocation, await banOrder(key, present, subjects, invocation.flags.isSet('force')))
      const { stderr } = invocation.terminal
      const isOut = await carriedOut(invocation, ({ banned }) =>
        subjects.every((id) => banned.some(({ nodeId }) => nodeId === id)),
      )
      stderr.write(isOut ? `${invocation.words.join(', ')}: cut off\n` : 'the order was taken\n')
      const isServer = items.some(({ nodeId, role }) => role === 'control-plane' && subjects.includes(nodeId))
      const hasSpare = items.some(
        ({ nodeId, role, liveness }) =>
          role === 'worker' && liveness === 'alive' && !subjects.includes(nodeId),
      )
      if (isServer && !hasSpare)
        stderr.write('No worker can replace this server, and etcd counts it as down. Add a machine soon.\n')
      const knows = { open: 'the token', voucher: 'the token and perhaps a voucher', approve: undefined }
      const known = knows[(present.inForce ?? present).admission]
      if (known !== undefined)
        stderr.write(
          `Whoever has the machine has ${known}, and can come back with a new key. \`muster token rotate\` ends that.\n`,
        )
    },
  },
  {
    path: ['unblock'],
    subject: 'agent',
    summary: 'Let the addresses of a banned node reach the cluster again',
    description: `A ban also blocks the addresses that the node had, and DHCP may give them to another computer. NODE is the name or
the id of a banned node, or one of its addresses (\`muster access\` lists them). The node itself stays banned.`,
    positionals: [{ name: 'NODE', rest: true }],
    flags: orderFlags,
    examples: ['muster unblock edge-3 --key muster-operator.key'],
    run: async (invocation) => {
      const { accessOrder } = await import('../../agent/api/admission.ts')
      const { key, present } = await begin(invocation)
      const nodes = invocation.words.flatMap((name) =>
        bannedOf(name, present).map((nodeId) => ({ name, nodeId })),
      )
      await showNodes(invocation, 'The request unblocks the addresses of:', nodes)
      const unblocked = sortedIds([...(present.unblocked ?? []), ...nodes.map(({ nodeId }) => nodeId)])
      await post(invocation, await accessOrder(key, present, { unblocked }))
      await awaitOrder(invocation, present, `${invocation.words.join(', ')}: unblocked`)
    },
  },
  {
    path: ['admission'],
    subject: 'agent',
    summary: 'Say who may join the cluster from now on',
    description: `\`open\`: every machine with the token. \`approve\`: whom the operator lets in (\`muster admit\`). \`voucher\`: also
machines that have a voucher in their file (\`muster voucher new\`). Machines of the cluster stay.`,
    positionals: [{ name: 'WHO', choices: ['open', 'approve', 'voucher'] }],
    flags: orderFlags,
    examples: ['muster admission voucher --key muster-operator.key'],
    run: async (invocation) => {
      const { accessOrder } = await import('../../agent/api/admission.ts')
      const admission = invocation.words[0] as AccessResource['admission']
      const { key, present } = await begin(invocation)
      if (admission !== 'open') await admitMembers(invocation, present)
      await post(invocation, await accessOrder(key, present, { admission }))
      await awaitOrder(invocation, present, `admission is ${admission}: ${nextSteps[admission]}`)
    },
  },
  {
    path: ['voucher', 'new'],
    subject: 'agent',
    summary: 'Create a voucher: so many machines may join until a date, without a hand',
    description: `Put it into the files of these machines, the same on all of them (\`muster: voucher:\`). It counts in the network of
the token in --token-file or, without one, in that of the agent.`,
    flags: {
      machines: { type: 'string', value: 'N', summary: 'how many machines may join with it' },
      until: {
        type: 'string',
        value: 'WHEN',
        default: '30d',
        summary: 'a date such as 2027-01-31, or a time from now such as 30d or 12h',
      },
      'token-file': { type: 'string', value: 'FILE', summary: 'the token of the site (`-`: from stdin)' },
      ...orderFlags,
    },
    examples: ['muster voucher new --machines 3 --token-file site.token --key muster-operator.key'],
    run: newVoucher,
  },
  {
    path: ['token', 'rotate'],
    subject: 'agent',
    summary: 'Give the network a new secret: the old token lets nobody in any more',
    description: `Machines of the cluster get it from each other, also those that are off now. Prints the new token: put it into
the files and images of machines that are to join.`,
    flags: orderFlags,
    examples: ['muster token rotate --key muster-operator.key > site.token'],
    run: async (invocation) => {
      const { rotation } = await import('../../agent/api/admission.ts')
      const { key, present } = await begin(invocation)
      const before = await ask<TokenResource>(invocation, '/v1/token')
      const { order, token } = await rotation(key, present, before.token)
      await post(invocation, order)
      invocation.terminal.stdout.write(`${token}\n`)
      await awaitOrder(
        invocation,
        present,
        'The old token lets nobody in any more. The new one goes into the files and images of machines that are to join;\nmembers have it already, whatever their files say.',
      )
    },
  },
  {
    path: ['token', 'show'],
    subject: 'agent',
    summary: 'Print the token with which machines join',
    description:
      'It is a secret. After `muster token rotate`, the files of the members still have the former one.',
    flags: agentFlags,
    examples: ['muster token show > site.token'],
    run: async (invocation) => {
      const { token } = await ask<TokenResource>(invocation, '/v1/token')
      invocation.terminal.stdout.write(`${token}\n`)
    },
  },
  ...(['add', 'remove'] as const).map(operatorCommand),
]

/** A second key that may sign, or a lost one that may not any more. */
function operatorCommand(verb: 'add' | 'remove'): Command {
  const isAdded = verb === 'add'
  return {
    path: ['operator', verb],
    subject: 'agent',
    summary: isAdded
      ? 'Let a second operator key sign orders'
      : 'Take the right to sign orders from a key that is lost or known to others',
    description: isAdded
      ? 'KEY is the file of a key, or its public half (`muster key show`).'
      : 'KEY is the beginning that `muster access` shows, or the file of the key. Another key must sign: that proves that you\nstill have one.',
    positionals: [{ name: 'KEY' }],
    flags: orderFlags,
    examples: [
      isAdded
        ? 'muster operator add second.key --key muster-operator.key'
        : 'muster operator remove 3f9c0a7be512 --key second.key',
    ],
    run: async (invocation) => {
      const { accessOrder } = await import('../../agent/api/admission.ts')
      const [word = ''] = invocation.words
      const { key, present } = await begin(invocation)
      const subject = (isAdded ? undefined : knownKey(word, present)) ?? (await publicKeyOf(word))
      const others = present.operators.filter((each) => each !== subject)
      const operators = isAdded ? [...others, subject].toSorted() : others
      if (!isAdded && others.length === present.operators.length)
        throw usage(`${word} is no key that may sign: see \`muster access\``)
      if (operators.length === 0) throw usage('this is the only key: add another one first')
      // A mistyped `operator add` leaves a key that nobody has. Only a signature proves that a remaining key exists.
      if (!operators.includes((await key.open(present.operators)).publicKey))
        throw new MusterError('ERR_OPERATOR_SELF', { key: subject.slice(0, 12) })
      await post(invocation, await accessOrder(key, present, { operators }))
      await awaitOrder(invocation, present, `${operators.length} key(s) may sign orders`)
      if (isAdded) return
      // The passes that the removed key signed prove nothing to newcomers.
      if (present.admission !== 'open') await admitMembers(invocation, { ...present, operators })
      invocation.terminal.stderr.write(
        'Machines that join need a token that names a key that is left: `muster token show` prints one.\n',
      )
    },
  }
}

/** The operator's key, and who may come in now. Throws ERR_USAGE, ERR_NO_OPERATOR. */
async function begin(invocation: Invocation): Promise<{ key: KeyFile; present: AccessResource }> {
  const key = await requireOperatorKey(invocation)
  const present = await ask<AccessResource>(invocation, '/v1/access')
  const [operatorKey = 'none'] = present.operators
  requireOperator({ operatorKey })
  return { key, present }
}

/** Signs a pass for each member: newcomers follow only machines that the operator let in. */
async function admitMembers(invocation: Invocation, present: AccessResource): Promise<void> {
  const { admitOrder } = await import('../../agent/api/admission.ts')
  const key = await requireOperatorKey(invocation)
  const { items } = await ask<MemberList>(invocation, '/v1/members')
  const members = items.filter(({ role, liveness }) => role !== '' && liveness !== 'left')
  if (
    await showNodes(
      invocation,
      'The request admits the nodes of the cluster, as this node reports them:',
      members.map(({ nodeId, name, role }) => ({ nodeId, name: `${name} (${role})` })),
    )
  )
    await confirm(invocation)
  for (const { nodeId } of members) await post(invocation, await admitOrder(key, present, nodeId))
}

async function newVoucher(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation
  const machines = wholeNumber('machines', flags.text('machines') ?? '', 1, 4_096)
  const until = dateOf(flags.text('until') ?? '')
  const file = flags.text('token-file')
  if (file !== undefined && file !== '-') tellExposure(terminal, file, 'use the token in it')
  const { voucherFor } = await import('../../agent/api/admission.ts')
  const site =
    file === undefined
      ? await ask<AccessResource>(invocation, '/v1/access')
      : { token: readSavedText(file === '-' ? 0 : file) }
  const key = await requireOperatorKey(invocation)
  terminal.stdout.write(`${await voucherFor(key, site, machines, until)}\n`)
  terminal.stderr.write(`${machines} machine(s) may join with it until ${until.toISOString().slice(0, 10)}\n`)
  const isUnused = 'admission' in site && site.clusterId !== '' && site.admission !== 'voucher'
  if (isUnused) terminal.stderr.write(`It counts once you have run \`muster admission voucher\`.\n`)
}

/** A date, or a time from now. Throws ERR_USAGE. */
function dateOf(text: string): Date {
  const days = /^(\d{1,5})d$/.exec(text)?.[1]
  const span = days === undefined ? spanMs(text) : Number(days) * 86_400_000
  if (span !== undefined) return new Date(Date.now() + span)
  const date = /^\d{4}-\d\d-\d\d/.test(text) ? new Date(text) : new Date(Number.NaN)
  if (Number.isNaN(date.getTime()))
    throw usage(`--until must be a date such as 2027-01-31 or a time such as 30d, not '${text}'`)
  if (date.getTime() < Date.now()) throw usage(`--until ${text} has passed`)
  return date
}

/** A key that may sign, by the beginning that `muster access` shows: the file of a lost one is not there. */
function knownKey(word: string, { operators }: AccessResource): string | undefined {
  const beginning = word.replace(/…$/, '')
  const known = operators.filter((key) => beginning.length >= 8 && key.startsWith(beginning))
  return known.length === 1 ? known[0] : undefined
}

async function publicKeyOf(word: string): Promise<string> {
  if (/^[0-9a-f]{64}$/.test(word)) return word
  const { readOperatorKey } = await import('../../agent/api/operator.ts')
  return (await readOperatorKey(word)).publicKey
}

/** A machine outside by its fingerprint, hostname or id. Throws ERR_USAGE. */
function guestOf(
  wanted: string,
  { guests, self }: AccessResource,
  fingerprintOf: (id: string) => string,
  hint: string,
): string {
  const machines = [...guests, self].map((one) => ({ ...one, fingerprint: fingerprintOf(one.nodeId) }))
  const known = machines.filter(
    ({ nodeId, hostname, fingerprint }) =>
      fingerprint === wanted ||
      (isName(wanted) && hostname === wanted) ||
      nodeId === wanted ||
      (wanted.length >= 6 && nodeId.endsWith(wanted)),
  )
  const [first, second] = known
  if (second !== undefined)
    throw usage(
      `${wanted} may be any of ${known.map(({ fingerprint }) => fingerprint).join(', ')}: name one of these`,
    )
  if (first !== undefined) return first.nodeId
  if (/^[1-9A-HJ-NP-Za-km-z]{32,64}$/.test(wanted)) return wanted
  throw usage(`no machine ${wanted} is known: ${hint}; its whole id works everywhere`)
}

/** Whether a word is neither a fingerprint nor an id. A machine could choose those of another one as its hostname. */
function isName(word: string): boolean {
  return !/^([0-9a-f]{4}(-[0-9a-f]{4}){3}|12D3KooW\w{44})$/.test(word)
}

/** The words of the command line, each with the node that it stands for. */
function named({ words }: Invocation, ids: readonly string[]): Parameters<typeof showNodes>[2] {
  return ids.map((nodeId, index) => ({ name: words[index] ?? '', nodeId }))
}

/** The banned nodes with this name, id or address. Throws ERR_USAGE. */
function bannedOf(wanted: string, { banned }: AccessResource): readonly string[] {
  const found = banned.filter(({ nodeId, name, addresses = [] }) =>
    [nodeId, name, ...addresses].includes(wanted),
  )
  if (found.length === 0)
    throw usage(`${wanted} is no banned node and no blocked address: see \`muster access\``)
  return found.map(({ nodeId }) => nodeId)
}

/** A machine of the cluster by its name, hostname or id. Throws ERR_USAGE. */
function memberOf(wanted: string, members: MemberList['items']): string | undefined {
  const exact = members.filter(({ name, nodeId }) => nodeId === wanted || (isName(wanted) && name === wanted))
  const found =
    exact.length > 0 || !isName(wanted)
      ? exact
      : members.filter(
          ({ nodeId, hostname }) => hostname === wanted || (wanted.length >= 6 && nodeId.endsWith(wanted)),
        )
  if (found.length > 1) throw usage(`${wanted} may be any of ${found.map(({ nodeId }) => nodeId).join(', ')}`)
  return found[0]?.nodeId
}

async function post(invocation: Invocation, body: OrderRequest): Promise<OrderResource> {
  const { callAgent } = await import('../../agent/api/client.ts')
  const { signal } = invocation
  return callAgent<OrderResource>(socketOf(invocation), 'POST', '/v1/order', body, { signal })
}

async function awaitOrder(invocation: Invocation, before: AccessResource, done: string): Promise<void> {
  const isDone = await carriedOut(invocation, ({ applied }) => applied > before.serial)
  const pending = 'the voters have the order: it counts from their next plan on'
  invocation.terminal.stderr.write(`${isDone ? done : ((await noMajorityText(invocation)) ?? pending)}\n`)
}

/** Whether the order is carried out soon. */
async function carriedOut(
  invocation: Invocation,
  isDone: (access: AccessResource) => boolean,
): Promise<boolean> {
  const giveUpAt = performance.now() + carriedOutWithinMs
  while (performance.now() < giveUpAt && !invocation.signal.aborted) {
    if (isDone(await ask<AccessResource>(invocation, '/v1/access'))) return true
    await sleep(askIntervalMs, undefined, { signal: invocation.signal }).catch(() => undefined)
  }
  return false
}

/** What to do after admission has changed. */
const nextSteps: Readonly<Record<AccessResource['admission'], string>> = {
  open: 'the token is the key to this site',
  approve: '`muster access` lists the machines that wait, `muster admit` lets them in',
  voucher: '`muster voucher new` makes a voucher for the files of new machines',
}
