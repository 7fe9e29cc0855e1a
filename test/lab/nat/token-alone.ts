// Proves with real agents, and with Kubo's servers as the public DHT, that machines in different places become one cluster
// without any of their addresses in a file, and then leave the DHT alone.
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import type { PlaceLayout } from '../../../src/lab/places.ts'
import { silentPairs, until, withLab } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { type KuboServers, startKubo } from '../support/kubo.ts'
import { mappingsOf, startMiniupnpd, startStun } from '../support/miniupnpd.ts'

const waitMs = 120_000 * timeFactor

export function tokenAlone(): void {
  it('finds a member behind 1:1 NAT, and says what it waits for until then', () =>
    withDht(
      'cloud',
      [{ kind: 'cloud' }, { kind: 'nat' }, { kind: 'symmetric-nat' }],
      '',
      async (lab, kubo) => {
        await lab.start('h2')
        await until(lab, 'h2 reports the search', 120, (said) =>
          (said.get('h2')?.waiting[0]?.message ?? '').includes(
            'The public DHT has no address of this network yet.',
          ),
        )
        await becomeOneCluster(lab, kubo)
      },
    ))

  it('finds a member whose router maps its ports', () =>
    withDht(
      'mapped',
      [{ kind: 'nat' }, { kind: 'nat' }],
      '  listen: { port_mapping: true }\n',
      async (lab, kubo) => {
        await startMiniupnpd(lab, 'p1', 'upnp-2', await startStun(lab, 'server'))
        await becomeOneCluster(lab, kubo)
        expect(await mappingsOf(lab, 'p1')).toHaveLength(3)
        await lab.stop('h1')
        expect(await mappingsOf(lab, 'p1')).toEqual([])
      },
    ))

  it('finds a relay, if no member is reachable', () =>
    withDht('relay', [{ kind: 'symmetric-nat' }, { kind: 'symmetric-nat' }], '', async (lab, kubo) => {
      const [config, keys] = ['config.yaml', 'relay.keys'].map((name) => join(lab.state.directory, name))
      writeFileSync(keys!, (await lab.exec('h1', ['muster', 'relay', 'key', '--config', config!])).stdout)
      const flags = ['--keys', keys!, '--dht', 'public', '--dht-bootstrap', kubo.addresses[1]!]
      const relay = await lab.spawn('server', ['muster', 'relay', ...flags])
      await relay.printed('advertised 198.51.100.202:443', waitMs)
      await becomeOneCluster(lab, kubo)
    }))
}

function withDht(
  name: string,
  places: readonly PlaceLayout[],
  moreConfig: string,
  test: (lab: Lab, kubo: KuboServers) => Promise<void>,
): Promise<void> {
  const internet = { kind: 'public', hosts: 0, extras: ['dht', 'server', 'laptop'] } as const
  const options = {
    name: `dht-${name}`,
    places: [...places, internet],
    peers: [],
    moreConfig,
    startAgents: false,
  }
  return withLab(options, async (lab) => {
    const kubo = await startKubo(lab, 'dht', 3)
    // Neighbours enter the DHT at different servers.
    for (const [at, { root }] of lab.hosts.entries())
      appendFileSync(
        join(root, 'etc/muster/config.yaml'),
        `  discovery: { dht: public, dht_bootstrap: [${kubo.addresses[at]}] }\n`,
      )
    await test(lab, kubo)
  })
}

/** `muster connect` with the site's file, which names no address. */
async function connectLaptop(lab: Lab): Promise<void> {
  const flags = [
    '--config',
    join(lab.hosts[0]!.root, 'etc/muster/config.yaml'),
    '--operator-key',
    operatorKeyOf(lab.state),
  ]
  const directory = `MUSTER_CONNECT_DIRECTORY=${join(lab.state.directory, 'connect')}`
  const connect = await lab.spawn('laptop', ['env', directory, 'muster', 'connect', ...flags])
  await connect.printed('KUBECONFIG', waitMs)
  await connect.stop()
}

async function becomeOneCluster(lab: Lab, kubo: KuboServers): Promise<void> {
  await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
  const said = await until(lab, 'one active cluster', 240, (now) =>
    lab.hosts.every(({ name }) => now.get(name)?.plan?.phase === 'active'),
  )
  expect(await silentPairs(lab, said)).toEqual([])
  expect(await kubo.accepted()).toBeGreaterThan(0)
  await connectLaptop(lab)
  // Longer than the first two pauses between searches.
  const isQuiet = async (): Promise<boolean> => {
    const before = await kubo.accepted()
    await sleep(25_000)
    return (await kubo.accepted()) === before && (await kubo.connections()) === 0
  }
  await expect.poll(isQuiet, { timeout: waitMs }).toBe(true)
}
