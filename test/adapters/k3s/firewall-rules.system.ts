// Proves that no route leads past `api_from` or a ban, while NodePorts and the traffic of pods work: real nftables on a
// server and a worker in network namespaces. The worker has a pod, and the NAT rules of kube-proxy and flannel.
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { rulesFor, setAccess } from '../../../src/adapters/k3s/firewall.ts'
import type { AccessRule, ClusterNetworks } from '../../../src/core/k3s/types.ts'
import type { Knock } from '../../support/knock.ts'
import { canNetns, createNetLab, type NetHost, type NetLab } from '../../support/netns.ts'
import { timeFactor } from '../../support/time-factor.ts'

const networks: ClusterNetworks = {
  overlay: ['10.144.0.0/16', 'fd44::/64'],
  pods: ['10.42.0.0/16', 'fd42::/56'],
  services: ['10.43.0.0/16', 'fd43::/112'],
  podNetwork: 'flannel',
}
const open: AccessRule = { allow: 'all', barred: [], networks }
const banned: AccessRule = { ...open, barred: ['192.0.2.66', 'fd77::66'] }
const lan = ['192.0.2.0/24', 'fd77::/64']

const kubeProxy = `table inet kube {
  chain pre { type nat hook prerouting priority -100;
    ip daddr 10.43.0.1 tcp dport 443 dnat ip to 10.144.0.1:6443
    ip daddr 10.43.0.9 tcp dport 80 dnat ip to 10.42.1.5:8080
    ip6 daddr fd43::1 tcp dport 443 dnat ip6 to [fd44::1]:6443
    ip daddr 198.51.100.1 tcp dport 80 dnat ip to 10.42.1.5:8080
    ip daddr 192.0.2.2 tcp dport 30080 dnat ip to 10.42.1.5:8080
    ip6 daddr fd77::2 tcp dport 30080 dnat ip6 to [fd42::5]:8080
  }
  chain post { type nat hook postrouting priority 100;
    oifname "muster0" masquerade
    oifname "eth0" ip saddr 10.42.0.0/16 masquerade
  }
}`

const api: Record<string, Knock> = {
  'API service': ['10.43.0.1', 443],
  'API service, IPv6': ['fd43::1', 443],
  'API at an overlay address': ['10.144.0.1', 6443],
}
const etcd: Record<string, Knock> = { etcd: ['10.144.0.1', 2379], 'etcd, IPv6': ['fd44::1', 2379] }
const routed: Record<string, Knock> = {
  service: ['10.43.0.9', 80],
  pod: ['10.42.1.5', 8080],
  'pod, IPv6': ['fd42::5', 8080],
  'overlay address of the worker': ['10.144.0.2', 22],
  'overlay address of the server, IPv6': ['fd44::1', 22],
}
const published: Record<string, Knock> = {
  NodePort: ['192.0.2.2', 30_080],
  'NodePort, IPv6': ['fd77::2', 30_080],
  'load balancer': ['198.51.100.1', 80],
}
const direct: Record<string, Knock> = { API: ['192.0.2.1', 6443], 'API, link-local': ['fe80::1%eth0', 6443] }
const ssh: Record<string, Knock> = { ssh: ['192.0.2.2', 22] }
const all = { ...api, ...etcd, ...routed, ...published, ...direct, ...ssh }
const namesOf = (...groups: readonly object[]): readonly string[] => groups.flatMap((one) => Object.keys(one))

function on(host: NetHost, argv: readonly string[], input = ''): string {
  return execFileSync('ip', ['netns', 'exec', host.name, ...argv], { encoding: 'utf8', input })
}

function reachedFrom(host: NetHost, knocks: Record<string, Knock> = all): readonly string[] {
  const program = fileURLToPath(new URL('../../support/knock.ts', import.meta.url))
  return JSON.parse(on(host, [process.execPath, program, '1200', JSON.stringify(knocks)]))
}

describe.skipIf(!canNetns)(`routes into the cluster${canNetns ? '' : ' (NOT RUN: needs root)'}`, () => {
  let lab: NetLab
  let server: NetHost, worker: NetHost, client: NetHost, pod: NetHost

  const load = (script: string): void => {
    for (const node of [server, worker]) on(node, ['nft', '-f', '-'], script)
  }

  beforeAll(async () => {
    const plans = [1, 2, 66].map((n) => ({ ipv4: `192.0.2.${n}/24`, ipv6: `fd77::${n}/64` }))
    lab = await createNetLab('routes', [...plans, {}])
    ;[server, worker, client, pod] = [lab.host(0), lab.host(1), lab.host(2), lab.host(3)]
    const batch = (host: NetHost, lines: string): string => on(host, ['ip', '-batch', '-'], `${lines}\n`)
    const device = (name: string, ipv4: string, ipv6: string): string =>
      `addr add ${ipv4} dev ${name}\naddr add ${ipv6} dev ${name} nodad\nlink set ${name} up`
    const settings =
      'echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding; echo 0 >ipv6/conf/default/accept_dad'
    for (const host of [server, worker, pod]) on(host, ['sh', '-c', `cd /proc/sys/net; ${settings}`])
    worker.ip('link', 'add', 'muster0', 'type', 'veth', 'peer', 'name', 'muster0', 'netns', server.name)
    worker.ip('link', 'add', 'cni0', 'type', 'veth', 'peer', 'name', 'pod0', 'netns', pod.name)
    batch(server, `${device('muster0', '10.144.0.1/16', 'fd44::1/64')}\naddr add fe80::1/64 dev eth0 nodad`)
    batch(worker, device('muster0', '10.144.0.2/16', 'fd44::2/64'))
    batch(worker, `${device('cni0', '10.42.1.1/24', 'fd42::1/64')}\nroute add default via 192.0.2.66`)
    batch(pod, device('pod0', '10.42.1.5/24', 'fd42::5/64'))
    batch(pod, 'route add default via 10.42.1.1\nroute add ::/0 via fd42::1')
    batch(client, 'route add default via 192.0.2.2\nroute add ::/0 via fd77::2')
    batch(client, 'addr add fe80::66/64 dev eth0 nodad\naddr add 10.42.200.1/32 dev lo')
    on(worker, ['nft', '-f', '-'], kubeProxy)
  })
  afterAll(() => lab.close())

  it('are all open without the rules', async () => {
    await vi.waitFor(() => expect(reachedFrom(client)).toEqual(namesOf(all)), 10_000 * timeFactor)
  })

  it('are closed by default, and what is published stays open', () => {
    load(rulesFor(open))
    expect(reachedFrom(client)).toEqual(namesOf(published, direct, ssh))
  })

  it('are open to `routed_from`, but `api_from` still counts, and etcd stays closed', () => {
    load(rulesFor(open, undefined, lan))
    expect(reachedFrom(client)).toEqual(namesOf(api, routed, published, direct, ssh))
    load(rulesFor(open, [], lan))
    expect(reachedFrom(client)).toEqual(namesOf(routed, published, ssh))
  })

  it('are closed to a banned address whatever is allowed, also for connections that are open', async () => {
    load(rulesFor(open, undefined, lan))
    const echo = `require('net').createServer((s) => s.pipe(s)).listen(8080, () => console.log('{}'))`
    const listener = pod.spawn(process.execPath, ['-e', echo])
    await listener.until('its port', () => true)
    const talk = `let heard = 0
      const sockets = [['10.43.0.9', 80], ['192.0.2.2', 30080]].map(([host, port]) => require('net').connect(port, host))
      for (const socket of sockets) socket.on('data', () => heard++)
      process.stdin.on('data', () => {
        heard = 0
        for (const socket of sockets) socket.write('x')
        setTimeout(() => console.log(JSON.stringify({ heard })), 1200)
      })`
    const talker = client.spawn(process.execPath, ['-e', talk])
    const echoes = (): Promise<unknown> => {
      talker.tell({})
      return talker.until('echoes', (line) => line, undefined, talker.lines.length)
    }
    expect(await echoes()).toEqual({ heard: 2 })
    load(rulesFor(banned, undefined, lan))
    expect(await echoes()).toEqual({ heard: 0 })
    await Promise.all([listener.kill(), talker.kill()])
    expect(reachedFrom(client)).toEqual(namesOf(ssh))
  })

  it('leave pods their services and their connections to the outside', () => {
    load(rulesFor(banned, []))
    const outside: Record<string, Knock> = { LAN: ['192.0.2.66', 80], 'LAN, IPv6': ['fd77::66', 80] }
    expect(reachedFrom(pod, { ...api, ...outside })).toEqual(namesOf(api, outside))
  })

  it('do not lend the address of a node to a packet with the source address of a pod', () => {
    const forged: Record<string, Knock> = { forged: ['192.0.2.1', 6443, '10.42.200.1'] }
    client.ip('route', 'add', '192.0.2.1', 'via', '192.0.2.2')
    load(rulesFor({ allow: 'all', barred: [] }, ['192.0.2.2']))
    expect(reachedFrom(client, forged), 'without these rules').toEqual(['forged'])
    load(rulesFor(open, ['192.0.2.2']))
    expect(reachedFrom(client, forged)).toEqual([])
    client.ip('route', 'del', '192.0.2.1')
  })

  it('leave the network of the pods to another CNI', () => {
    load(rulesFor({ ...open, networks: { ...networks, podNetwork: 'other' } }))
    expect(reachedFrom(client, { ...api, ...routed })).toEqual(['pod', 'pod, IPv6'])
  })

  it('do not lock out a LAN that overlaps a network of the cluster', () => {
    load(rulesFor({ ...open, networks: { ...networks, services: [...networks.services, ...lan] } }))
    const knocks: Record<string, Knock> = { ...ssh, 'ssh, IPv6': ['fd77::2', 22] }
    expect(reachedFrom(client, { ...api, ...knocks })).toEqual(namesOf(knocks))
  })

  it('are closed on a kernel that cannot look up routes in nftables', async () => {
    await setAccess((_, { input = '' } = {}) => {
      const exitCode = input.includes(' fib ') ? 1 : 0
      if (exitCode === 0) load(input)
      return Promise.resolve({ exitCode, stdout: '', stderr: '' })
    }, open)
    expect(reachedFrom(client)).toEqual(namesOf(published, direct, ssh))
  })
})

it("flannel's WireGuard is open to the overlay alone, and a site's own WireGuard to all", () => {
  const wireguard = rulesFor({ ...open, networks: { ...networks, podNetwork: 'wireguard' } })
  expect(wireguard).toContain('udp dport { 8472, 51820, 51821 } iifname != "muster0" drop')
  expect(rulesFor(open)).not.toContain('51820')
})
