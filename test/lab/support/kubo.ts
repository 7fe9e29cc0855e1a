import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { hostDevice } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { provideKubo } from '../../support/tools.ts'

/** Servers of the public DHT's protocol. */
export interface KuboServers {
  /** Multiaddrs, with peer ids. */
  readonly addresses: readonly string[]
  /** The other machines' connections to them. */
  connections(): Promise<number>
  /** How many connections other machines have begun so far. */
  accepted(): Promise<number>
}

/**
 * Starts Kubo several times on a public machine, with everything switched off that would call out.
 *
 * Its usual DHT drops documentation addresses from records, so a custom router with the same protocol is configured. That
 * one still keeps only peers with global addresses in its table, for which it takes 2001:db8::/32: the servers are
 * connected to each other by such addresses on the loopback device.
 */
export async function startKubo(lab: Lab, machine: string, count: number): Promise<KuboServers> {
  const program = await provideKubo()
  const { address } = lab.locate(machine)
  const must = async (command: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await lab.exec(machine, command, '', { timeoutMs: 60_000 * timeFactor })
    if (code !== 0) throw new Error(`${command.join(' ')}: ${stderr}`)
    return stdout
  }
  const servers = await Promise.all(
    Array.from({ length: count }, async (_, at) => {
      const [path, port, inner] = [join(lab.state.directory, `kubo${at}`), 4_001 + at, `2001:db8::${at + 1}`]
      const ipfs = ['env', `IPFS_PATH=${path}`, 'IPFS_TELEMETRY=off', program]
      await must(['ip', 'address', 'add', `${inner}/128`, 'dev', 'lo'])
      await must([...ipfs, 'init', '--empty-repo', '--profile=autoconf-off'])
      const made = JSON.parse(readFileSync(join(path, 'config'), 'utf8')) as { Identity: { PeerID: string } }
      const listen = [`/ip4/${address}/tcp/${port}`, `/ip6/${inner}/tcp/${port}`]
      writeFileSync(join(path, 'config'), JSON.stringify({ ...made, ...settings(listen, 5_001 + at) }))
      await (await lab.spawn(machine, [...ipfs, 'daemon'])).printed('Daemon is ready', 60_000 * timeFactor)
      const [outside = '', inside = ''] = listen.map((each) => `${each}/p2p/${made.Identity.PeerID}`)
      return { ipfs, outside, inside }
    }),
  )
  for (const [at, { ipfs }] of servers.entries())
    for (const { inside } of servers.slice(0, at)) await must([...ipfs, 'swarm', 'connect', inside])
  await must([
    'nft',
    `table ip dht { chain arriving { type filter hook input priority 0; iifname ${hostDevice} tcp flags == syn counter; }; }`,
  ])
  return {
    accepted: async () => Number(/packets (\d+)/.exec(await must(['nft', 'list table ip dht']))![1]),
    addresses: servers.map(({ outside }) => outside),
    connections: async () => {
      const listed = await must([
        'ss',
        '-Htn4',
        'state',
        'established',
        'src',
        address,
        'not',
        'dst',
        address,
      ])
      return listed.split('\n').filter(Boolean).length
    },
  }
}

function settings(listen: readonly string[], apiPort: number): object {
  const methods = ['find-peers', 'find-providers', 'get-ipns', 'provide', 'put-ipns']
  return {
    Addresses: { Swarm: listen, API: `/ip4/127.0.0.1/tcp/${apiPort}`, Gateway: [] },
    Bootstrap: [],
    AutoConf: { Enabled: false },
    AutoNAT: { ServiceMode: 'disabled' },
    AutoTLS: { Enabled: false },
    Discovery: { MDNS: { Enabled: false } },
    DNS: { Resolvers: {} },
    Ipns: { DelegatedPublishers: [] },
    Provide: { Enabled: false },
    HTTPRetrieval: { Enabled: false },
    Swarm: {
      DisableNatPortMap: true,
      RelayClient: { Enabled: false },
      RelayService: { Enabled: false },
      EnableHolePunching: false,
    },
    Routing: {
      Type: 'custom',
      DelegatedRouters: [],
      Routers: { dht: { Type: 'dht', Parameters: { Mode: 'server', PublicIPNetwork: true } } },
      Methods: Object.fromEntries(methods.map((method) => [method, { RouterName: 'dht' }])),
    },
  }
}
