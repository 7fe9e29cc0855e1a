// Proves that the commands of docs/guides/networks.md lead from a token to one cluster: with an office behind NAT, a shop behind
// another with the same addresses, a bank that has only an HTTP proxy, and nothing reachable but a relay.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect } from 'vitest'
import type { Background } from '../../src/lab/background.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { commandsOfPage } from '../support/page-commands.ts'
import { realK3s, type Said, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { configure } from './support/gater.ts'
import { hostsOf, isReady, nodesReady } from './support/kubernetes.ts'
import { converse, everyPairPings, pathBecomes } from './support/paths.ts'
import { podsReachEachOther, startWeb } from './support/pods.ts'
import { oneLab } from './support/scenarios.ts'
import { connectByOperatorKey } from './two-places/connect.ts'

describe('two places and a relay', () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-places-'))
  const waitMs = 300_000 * timeFactor
  const scenario = oneLab({
    name: 'two-places',
    startAgents: false,
    places: [
      { name: 'office', kind: 'nat', hosts: 2, lan: '192.168.1' },
      { name: 'shop', kind: 'nat', lan: '192.168.1' },
      { name: 'bank', kind: 'proxy-only' },
      { kind: 'public', hosts: 0, extras: ['server'] },
      { kind: 'symmetric-nat', hosts: 0, extras: ['laptop'] },
    ],
  })
  const names: Readonly<Record<string, string>> = {
    'relay.example.org': '198.51.100.201',
    'office-1.muster.internal': 'h1.muster.internal',
    'shop-1.muster.internal': 'h3.muster.internal',
  }
  const there = ['env', '-C', directory, `MUSTER_CONNECT_DIRECTORY=${join(directory, 'run')}`]
  const page = commandsOfPage('docs/guides/networks.md', 'Two places and a relay').map((words) => [
    ...there,
    'muster',
    ...words.map((word) => names[word] ?? word),
  ])
  const [init = [], relayKey = [], runRelay = [], connect = [], wait = [], peers = [], netcheck = []] = page
  let relay: Background
  let connection: Background
  let said: Said
  afterAll(() => rmSync(directory, { recursive: true }))

  async function onLaptop(lab: Lab, command: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await lab.exec('laptop', command, '', { timeoutMs: waitMs })
    expect(code, `${command.join(' ')}\n${stdout}${stderr}`).toBe(0)
    return stdout
  }

  scenario('the commands of the page make one cluster, with its server in the office', async (lab) => {
    await onLaptop(lab, init)
    await onLaptop(lab, [...there, 'sh', '-c', relayKey.join(' ')])
    relay = await lab.spawn('server', runRelay)
    for (const { name } of lab.hosts) configure(lab, name, readFileSync(join(directory, 'site.yaml'), 'utf8'))
    await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
    connection = await lab.spawn('laptop', connect)
    said = await until(lab, 'all are ready', 300, (all) => all.size === 4 && [...all.values()].every(isReady))
    expect([['h1'], ['h2']]).toContainEqual(hostsOf(said, 'control-plane'))
    await everyPairPings(lab, said)
    // Both use one port. Their router may give it to either, and the other then stays on the relay.
    const office = await pathBecomes(lab, said, ['h1', 'h2'], 'h3', /^direct \(udp\)/)
    await connection.printed('KUBECONFIG', waitMs)

    await onLaptop(lab, wait)
    // One late pong makes a node doubt a path, or use TCP to its relay, for a while.
    const soon = { timeout: waitMs, interval: 2_000 }
    await expect
      .poll(
        () =>
          onLaptop(
            lab,
            peers.map((word) => word.replace(/^h1\b/, office)),
          ),
        soon,
      )
      .toMatch(/^h[12] .* LAN .*\nh3 .* direct .*\nh4 .* relayed by 198\.51\.100\.201 /m)
    await expect
      .poll(() => onLaptop(lab, netcheck), soon)
      .toMatch(
        /UDP: +works\nNAT: +easy.*\nPublic address: 203\.0\.113\.2 [^]*^198\.51\.100\.201 +relay +yes +UDP +[\d.]+ms/m,
      )
    await expect
      .poll(async () => (await lab.exec('h4', ['muster', 'netcheck'])).stdout, soon)
      .toMatch(/UDP: +blocked/)
  })

  scenario(
    'pods reach each other, and kubectl reads their logs on the laptop',
    async (lab) => {
      await nodesReady(lab, said)
      await startWeb(lab)
      await podsReachEachOther(lab, said, 300)
      const kubectl = [realK3s!, 'kubectl', '--kubeconfig', join(directory, 'run/kubeconfig')]
      const image = await onLaptop(lab, [...kubectl, 'get', 'ds/web', '-o', 'jsonpath={..image}'])
      const script =
        'hostname; for try in $(seq 30); do nslookup -type=a h3.muster.internal. && break; sleep 5; done'
      const pod = [
        'run',
        'hello',
        `--image=${image}`,
        '--restart=Never',
        '--overrides={"spec":{"nodeName":"h4"}}',
      ]
      await onLaptop(lab, [...kubectl, ...pod, '--', 'sh', '-c', script])
      await onLaptop(lab, [
        ...kubectl,
        'wait',
        'pod/hello',
        '--for=jsonpath={.status.phase}=Succeeded',
        '--timeout=5m',
      ])
      const logs = await onLaptop(lab, [...kubectl, 'logs', 'hello'])
      expect(logs).toMatch(/^hello\n/)
      expect(logs).toContain(said.get('h3')?.assignment?.address4)
    },
    { real: 'the double runs no pods' },
  )

  scenario('a connection outlives a restart of the relay', async (lab) => {
    const conversation = await converse(lab, said, 'h3', 'h4')
    await relay.stop('SIGKILL')
    relay = await lab.spawn('server', runRelay)
    await conversation.goesOn()
    await until(lab, 'all are well again', 120, (all) =>
      [...all.values()].every((status) => status.peers.connected === 3 && isReady(status)),
    )
    await everyPairPings(lab, said)
  })
})

describe('muster connect', () => {
  connectByOperatorKey()
})
