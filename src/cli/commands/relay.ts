import { relayPortDefault } from '../../core/model/relay.ts'
import { MusterError } from '../../errors/index.ts'
import { pastedWord } from '../../core/token/pasted.ts'
import { readSavedBytes, readSavedText } from '../../system/saved-text.ts'
import { usage, wholeNumber } from '../arguments.ts'
import type { Command, FlagValues, Invocation } from '../command.ts'
import { givenToken, tokenFlags } from '../given-token.ts'

/** Each network takes some memory, whether it is used or not. */
const networksMax = 256

export const relayCommands: readonly Command[] = [
  {
    path: ['relay'],
    summary: 'Run a relay for machines behind NAT',
    description: `Run this on any server that all machines can reach, and name it with \`muster token new --relay\` or in
\`muster.discovery.relays\`. Nodes find each other through it, and use it while they have no direct path. It has only the
relay keys of its networks, so it can neither join them nor read their traffic. It needs root only for a port below
1024.`,
    flags: {
      keys: {
        type: 'string',
        value: 'FILE',
        default: '/etc/muster/relay.keys',
        summary: 'a line of `muster relay key` for each network',
      },
      port: {
        type: 'string',
        value: 'PORT',
        default: String(relayPortDefault),
        summary: 'port to listen on, for both TCP and UDP',
      },
      rate: {
        type: 'string',
        value: 'RATE',
        default: '250Mbit',
        summary: 'limit for each sender, in kbit, Mbit or Gbit per second',
      },
      'tls-cert': { type: 'string', value: 'FILE', summary: 'a certificate in PEM (default: self-signed)' },
      'tls-key': { type: 'string', value: 'FILE', summary: 'its private key' },
      dht: {
        type: 'string',
        value: 'WHICH',
        choices: ['public'],
        summary: 'advertise the relay to nodes with `muster.discovery.dht: public`',
      },
      'dht-bootstrap': {
        type: 'string',
        value: 'MULTIADDR',
        multiple: true,
        summary: 'a server of that DHT (default: those of the IPFS project)',
      },
      verbose: { type: 'boolean', summary: 'log every connection' },
    },
    examples: ['muster relay', 'muster relay --keys relay.keys --port 8443 --rate 50Mbit'],
    run: relay,
  },
  {
    path: ['relay', 'key'],
    summary: 'Print the key with which a relay serves a network',
    description: `Run this where the token is, and append the line to the relay's key file. Never copy the token to the relay. The key
stays the same when the token is rotated.`,
    flags: tokenFlags,
    examples: ['muster relay key >> relay.keys', 'muster relay key --token-file site.token'],
    run: async (invocation) => {
      const { token } = await givenToken(invocation)
      const { relayKeyText } = await import('../../client/operator.ts')
      invocation.terminal.stdout.write(`${relayKeyText(token)}  # ${token.name}\n`)
    },
  },
]

async function relay({ flags, terminal, signal }: Invocation): Promise<void> {
  const { bytesPerSecondOf } = await import('../../config/relays.ts')
  const port = wholeNumber('port', flags.text('port') ?? '', 1, 65_535)
  const bytesPerSecond = bytesPerSecondOf(flags.text('rate') ?? '')
  if (bytesPerSecond === undefined) throw usage('--rate must be a rate such as 500kbit, 250Mbit or 1Gbit')
  const dhtBootstrap = await dhtBootstrapOf(flags)
  const [tls, relayKeys] = [await tlsOf(flags), readRelayKeys(flags.text('keys') ?? '')]
  const { runRelay } = await import('../../agent/relay.ts')
  const logFormat = terminal.stderr.isTTY === true ? 'text' : 'json'
  await runRelay(
    { port, relayKeys, bytesPerSecond, tls, dhtBootstrap, logFormat, isVerbose: flags.isSet('verbose') },
    signal,
  )
}

/** Undefined without `--dht`. */
async function dhtBootstrapOf(flags: FlagValues): Promise<readonly string[] | undefined> {
  const { dhtBootstrapDefault, isDhtServer } = await import('../../config/public-dht.ts')
  const listed = flags.texts('dht-bootstrap')
  const wrong = listed.find((text) => !isDhtServer(text))
  if (wrong !== undefined) throw usage(`--dht-bootstrap: '${wrong}' is not a TCP multiaddr with a peer id`)
  if (flags.text('dht') !== undefined) return listed.length > 0 ? listed : dhtBootstrapDefault
  if (listed.length > 0) throw usage('--dht-bootstrap needs --dht public')
  return undefined
}

async function tlsOf(
  flags: FlagValues,
): Promise<{ readonly cert: string; readonly key: string } | undefined> {
  const { tlsText } = await import('../../system/pem.ts')
  const [cert, key] = [flags.text('tls-cert'), flags.text('tls-key')]
  if (cert !== undefined && key !== undefined)
    return { cert: tlsText(readSavedBytes(cert)), key: tlsText(readSavedBytes(key)) }
  if ((cert ?? key) !== undefined) throw usage('--tls-cert and --tls-key must be given together')
  return undefined
}

/** Throws ERR_RELAY_KEYS, which never quotes the file. */
function readRelayKeys(path: string): readonly Uint8Array[] {
  const refused = (detail: string): MusterError => new MusterError('ERR_RELAY_KEYS', { path, detail })
  const keys = new Set<string>()
  for (const [index, line] of readSavedText(path).split('\n').entries()) {
    const key = pastedWord(line.replace(/#.*/s, '')).toLowerCase()
    if (/muster\d+-/.test(key)) throw refused(`line ${index + 1} is a token, which must not be on a relay`)
    if (!/^([0-9a-f]{64})?$/.test(key)) throw refused(`line ${index + 1} is not a relay key`)
    if (key !== '') keys.add(key)
  }
  if (keys.size === 0) throw refused('it contains no key')
  if (keys.size > networksMax) throw refused(`it contains more than ${networksMax} keys`)
  return [...keys].map((key) => Buffer.from(key, 'hex'))
}
