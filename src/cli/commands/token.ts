import { rmSync } from 'node:fs'
import { apiVersion } from '../../api/resources.ts'
import type { RuleViolation } from '../../config/index.ts'
import { membersMax } from '../../core/model/limits.ts'
import { relayName, splitRelays } from '../../core/model/relay.ts'
import type { BootstrapSetting } from '../../core/model/spec.ts'
import { describeBootstrap } from '../../core/model/spec.ts'
import { readGivenBytes, textOfBytes } from '../../system/saved-text.ts'
import { usage, wholeNumber } from '../arguments.ts'
import { type Command, type FlagValues, inGroup, type Invocation, outputFlag } from '../command.ts'
import { relayFlag, relaysOf } from '../relay-flag.ts'
import { formatOf, printResource } from '../render.ts'
import { reportExposure } from '../report-exposure.ts'
import { lockFlags, writeNewKey } from './key.ts'

export const tokenCommands: readonly Command[] = [
  {
    path: ['token', 'new'],
    aliases: [['generate-token']],
    summary: 'Create a network token, and the operator key that goes with it',
    description: `Machines join with the token: put it into the cloud-config of all of them. The operator key signs changes to the
cluster: keep it off the nodes. The token goes to stdout, and the key to a file.`,
    flags: {
      name: {
        type: 'string',
        mayBeEmpty: true,
        value: 'NAME',
        default: 'muster',
        summary: 'a name for the site',
      },
      'operator-key': {
        type: 'string',
        value: 'FILE',
        default: 'muster-operator.key',
        summary: 'file for the operator key; never overwritten',
      },
      ...inGroup('Operator key', lockFlags),
      addresses: {
        group: 'Network',
        type: 'string',
        value: 'CIDR',
        summary: 'IPv4 network of the overlay (default 10.144.0.0/16)',
      },
      peer: {
        group: 'Network',
        type: 'string',
        value: 'ADDRESS',
        multiple: true,
        summary: 'host, host:port or multiaddr of a peer, for networks without multicast',
      },
      ...relayFlag,
      expect: {
        type: 'string',
        value: 'N',
        summary: 'machines to bootstrap with; without it, the configuration must say how',
      },
      'control-plane': { type: 'string', value: 'N', summary: 'number of servers' },
      short: { type: 'boolean', summary: 'write the token in its compact form' },
      ...outputFlag,
    },
    examples: [
      'muster token new --expect 3',
      'muster token new --name site-7 --expect 5 --operator-key ~/site-7.key',
    ],
    run: newToken,
  },
  {
    path: ['token', 'inspect'],
    usesSite: true,
    summary: 'Validate a token and show its public parts',
    description: 'Without TOKEN, reads it from stdin, which keeps it out of the process list.',
    positionals: [{ name: 'TOKEN', optional: true }],
    flags: {
      file: { type: 'string', short: 'f', value: 'FILE', summary: 'read the token from a file' },
      ...outputFlag,
    },
    examples: ['muster token inspect < token', 'muster token inspect --file /etc/muster/token -o json'],
    run: inspect,
  },
]

async function newToken(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation
  const { newNetwork } = await import('../../client/operator.ts')
  const keyPath = flags.text('operator-key') ?? ''
  const addresses = flags.text('addresses')
  if (addresses !== undefined) await checkAddresses(addresses, terminal)
  const bootstrap = bootstrapOf(flags)
  const controlPlane = flags.text('control-plane')
  const peers = await peersOf(flags.texts('peer'))
  const relays = await relaysOf(flags)
  const network = checkedToken(() =>
    newNetwork({
      name: flags.text('name') ?? '',
      peers,
      relays,
      isShort: flags.isSet('short'),
      ...(addresses === undefined ? {} : { addresses4: addresses }),
      ...(bootstrap === undefined ? {} : { bootstrap }),
      ...(controlPlane === undefined
        ? {}
        : { controlPlane: wholeNumber('control-plane', controlPlane, 1, 7) }),
    }),
  )
  // Write the key first: if that fails, nobody must use the token, so it must not be printed.
  await writeNewKey(invocation, keyPath, network.operatorKey)
  const { token, summary } = network
  const resource = { apiVersion, kind: 'NewToken', token, operatorKeyFile: keyPath, ...summary } as const
  // If the token cannot be printed, the key is useless: remove it. The program may end with this error.
  const removeKey = (): void => rmSync(keyPath, { force: true })
  terminal.stdout.prependListener('error', removeKey)
  await printResource(terminal, formatOf(invocation), resource, () => `${token}\n`)
  await new Promise<void>((resolve) => {
    terminal.stdout.write('', () => setImmediate(resolve))
  })
  terminal.stdout.off('error', removeKey)
  terminal.stderr.write(`fingerprint ${summary.fingerprint}; the operator key is in ${keyPath}\n`)
  const mode = bootstrap === undefined ? '`muster.bootstrap`, and ' : ''
  terminal.stderr.write(
    `To bootstrap a cluster, the configuration also needs ${mode}\`muster.voucher\` or \`muster.admission\`.\n`,
  )
}

/** Refuses a network that no machine could use: a token cannot be edited. Throws ERR_USAGE. */
async function checkAddresses(addresses: string, { stderr }: Invocation['terminal']): Promise<void> {
  const { overlayFaults } = await import('../../config/index.ts')
  const { k3s } = (await import('../../core/model/spec.ts')).defaultSpec
  const describe = ({ message, suggestion = '' }: RuleViolation): string =>
    `--addresses ${addresses}: ${message}. ${suggestion}`.trim()
  // The configuration can change the networks of pods and services: an overlap with the defaults is only a warning.
  const error = overlayFaults(addresses, '', { ...k3s, clusterCidr: '', serviceCidr: '' }).find(
    ({ severity }) => severity === undefined,
  )
  if (error !== undefined) throw usage(describe(error))
  for (const fault of overlayFaults(addresses, '', k3s)) stderr.write(`warning: ${describe(fault)}\n`)
}

async function inspect(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation
  const { inspectToken } = await import('../../client/operator.ts')
  const file = flags.text('file')
  const summary = inspectToken(await tokenText(invocation))
  if (file !== undefined) reportExposure(terminal, file, 'use the token in it')
  const resource = { apiVersion, kind: 'Token', ...summary } as const
  await printResource(terminal, formatOf(invocation), resource, () => {
    const { peers, relays } = splitRelays(summary.bootstrapPeers)
    const facts: readonly (readonly [string, string])[] = [
      ['Name', summary.name],
      ['Fingerprint', summary.fingerprint],
      ['Format', summary.format],
      ...(summary.network === undefined ? [] : [['Network', `${summary.network.prefix6}, rotated`] as const]),
      ['Operator', summary.operatorKey],
      ['Addresses', summary.addresses4],
      ['Peers', peers.join(', ') || 'none'],
      ...(relays.length === 0 ? [] : [['Relays', relays.map(relayName).join(', ')] as const]),
      ['Bootstrap', summary.bootstrap === undefined ? 'as configured' : describeBootstrap(summary.bootstrap)],
      ['Control plane', summary.controlPlane === undefined ? 'as configured' : String(summary.controlPlane)],
    ]
    return facts.map(([name, value]) => `${`${name}:`.padEnd(15)}${value}\n`).join('')
  })
}

async function tokenText({ words: [word], flags, terminal: { stdin }, site }: Invocation): Promise<string> {
  const file = flags.text('file')
  if (word !== undefined && file !== undefined) throw usage('give a TOKEN or --file, not both')
  if (word !== undefined && word !== '-') return word
  if (site !== undefined && (word ?? file) === undefined) {
    const piped = stdin.isTTY === true ? '' : textOfBytes('stdin', await readGivenBytes('-', stdin))
    return piped || (await import('../../client/folder/tokens.ts')).usableConfig(site).token
  }
  if (file === undefined && stdin.isTTY === true)
    throw usage('`muster token inspect` needs a TOKEN, --file, or a token on stdin')
  return textOfBytes(file ?? 'stdin', await readGivenBytes(file ?? '-', stdin))
}

function bootstrapOf(flags: FlagValues): BootstrapSetting | undefined {
  const expect = flags.text('expect')
  return expect === undefined
    ? undefined
    : { mode: 'expect', expect: wholeNumber('expect', expect, 1, membersMax) }
}

/** The multiaddrs of `--peer`. Throws ERR_USAGE. */
export async function peersOf(texts: readonly string[]): Promise<string[]> {
  const { defaults, peerMultiaddr } = await import('../../config/index.ts')
  return texts.map((text) => {
    const address = peerMultiaddr(text, defaults.port)
    if (address === undefined) throw usage(`--peer: '${text}' is not a host, host:port or multiaddr`)
    return address
  })
}

/** Turns the error about a value that a token cannot hold into ERR_USAGE. */
export function checkedToken<T>(make: () => T): T {
  try {
    return make()
  } catch (error) {
    if (error instanceof Error && 'path' in error) throw usage(`invalid value for a token: ${error.message}`)
    throw error
  }
}
