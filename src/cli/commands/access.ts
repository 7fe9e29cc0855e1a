import type { AccessResource, MemberList, TokenResource } from '../../api/resources.ts'
import { sortedIds } from '../../core/model/ids.ts'
import { addressesIn } from '../../core/node/blocked-addresses.ts'
import { MusterError } from '../../errors/index.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { ask } from '../agent-access.ts'
import { spanMs, usage, wholeNumber } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { requireOperatorKey } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { confirm, show, showNodes } from '../review.ts'
import { reportExposure } from '../tell-exposure.ts'
import { admitMembers, begin, changeAccess, isTokenKey, orderFlags, poll, post } from './access-requests.ts'
import { accessText } from './access-text.ts'
import { operatorKeyCommands } from './operator-keys.ts'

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
      const { admitRequest, fingerprint } = await import('../../agent/api/admission.ts')
      const { key, present } = await begin(invocation)
      // Check all names before anybody is let in.
      const subjects = invocation.words.map((wanted) =>
        guestOf(wanted, present, fingerprint, '`muster access` lists those that wait'),
      )
      if (await showNodes(invocation, 'The request admits:', named(invocation, subjects)))
        await confirm(invocation)
      const { stderr } = invocation.terminal
      for (const [index, subject] of subjects.entries()) {
        await post(invocation, await admitRequest(key, present, subject))
        stderr.write(`${invocation.words[index]} may come in\n`)
      }
      if (!(await isTokenKey(key, present)))
        stderr.write(
          `warning: a new machine trusts only the key in its token, ${present.tokenKey?.slice(0, 12)}…: if it keeps waiting, admit it with that key\n`,
        )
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
      const { banRequest, fingerprint } = await import('../../agent/api/admission.ts')
      const { key, present } = await begin(invocation)
      const { items } = await ask<MemberList>(invocation, '/v1/members')
      const subjects = invocation.words.map(
        (wanted) =>
          memberOf(wanted, items) ??
          guestOf(wanted, present, fingerprint, '`muster get members` and `muster access` list them'),
      )
      await showNodes(invocation, 'The request bans:', named(invocation, subjects))
      const addresses = Object.fromEntries(
        subjects.map((id) => [id, addressesIn(items.find(({ nodeId }) => nodeId === id)?.endpoints ?? [])]),
      )
      show(invocation, 'It blocks:', Object.values(addresses).flat())
      await post(invocation, await banRequest(key, present, addresses, invocation.flags.isSet('force')))
      const { stderr } = invocation.terminal
      const after = await poll(invocation, ({ banned }) =>
        subjects.every((id) => banned.some(({ nodeId }) => nodeId === id)),
      )
      stderr.write(
        after === undefined ? 'the request was accepted\n' : `${invocation.words.join(', ')}: cut off\n`,
      )
      for (const { name, nodeId } of named(invocation, subjects))
        if (items.some((one) => one.nodeId === nodeId && one.liveness === 'unknown'))
          stderr.write(
            `This node has not heard of ${name} since it started, and knows no address to block. \`muster.k3s.api_from\` keeps it from the API.\n`,
          )
      const isServer = items.some(({ nodeId, role }) => role === 'control-plane' && subjects.includes(nodeId))
      const hasSpare = items.some(
        ({ nodeId, role, liveness }) =>
          role === 'worker' && liveness === 'alive' && !subjects.includes(nodeId),
      )
      if (isServer && !hasSpare)
        stderr.write(
          'No worker can replace this server, so the cluster may not survive another failure. Add a machine soon.\n',
        )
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
      const { key, present } = await begin(invocation)
      const nodes = invocation.words.flatMap((name) =>
        bannedOf(name, present).map((nodeId) => ({ name, nodeId })),
      )
      await showNodes(invocation, 'The request unblocks the addresses of:', nodes)
      const unblocked = sortedIds([...(present.unblocked ?? []), ...nodes.map(({ nodeId }) => nodeId)])
      const done = `${invocation.words.join(', ')}: unblocked`
      await changeAccess(invocation, key, present, { settings: { unblocked }, done })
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
      const admission = invocation.words[0] as AccessResource['admission']
      const { key, present } = await begin(invocation)
      if (admission !== 'open') {
        // These passes replace those of the members, and a new machine follows only members that its own key admitted.
        if (!(await isTokenKey(key, present)))
          throw new MusterError('ERR_NOT_TOKEN_KEY', { key: present.tokenKey?.slice(0, 12) ?? '' })
        await admitMembers(invocation, present)
      }
      const done = `admission is ${admission}: ${nextSteps[admission]}`
      await changeAccess(invocation, key, present, { settings: { admission }, done })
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
      const { token, digest, secret } = await rotation(key, present, before.token)
      const done =
        'The old token lets nobody in any more. The new one goes into the files and images of machines that are to join;\nmembers have it already, whatever their files say.'
      await changeAccess(invocation, key, present, { settings: { secret: digest }, secret, done })
      invocation.terminal.stdout.write(`${token}\n`)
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
  ...operatorKeyCommands,
]

async function newVoucher(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation
  const machines = wholeNumber('machines', flags.text('machines') ?? '', 1, 4_096)
  const until = dateOf(flags.text('until') ?? '')
  const file = flags.text('token-file')
  if (file !== undefined && file !== '-') reportExposure(terminal, file, 'use the token in it')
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

/** What to do after admission has changed. */
const nextSteps: Readonly<Record<AccessResource['admission'], string>> = {
  open: 'the token is the key to this site',
  approve: '`muster access` lists the machines that wait, `muster admit` lets them in',
  voucher: '`muster voucher new` makes a voucher for the files of new machines',
}
