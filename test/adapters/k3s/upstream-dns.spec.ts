// Proves that pods get the machine's usable name servers, also those that come late, and never a public one.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { UpstreamDns } from '../../../src/adapters/k3s/upstream-dns.ts'
import { upstreamDnsUsable } from '../../../src/agent/features/pods/upstream-dns.ts'
import { nameServersIn } from '../../../src/core/addresses/name-servers.ts'

let root: string
let flags: Record<string, string[]>
let dns: UpstreamDns
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-dns-'))
  flags = { 'node-ip': ['10.1.0.7'] }
  dns = new UpstreamDns(root, () => Promise.resolve((name) => flags[name] ?? []))
})
afterEach(() => rmSync(root, { recursive: true }))

function write(path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), text)
}
const machineHas = (...servers: readonly string[]): void =>
  write('etc/resolv.conf', servers.map((each) => `nameserver ${each}\n`).join(''))
const given = async (): Promise<string> =>
  readFileSync((await dns.prepare()).join().replace('--resolv-conf=', ''), 'utf8')
const reason = async (): Promise<string> =>
  upstreamDnsUsable(await dns.update({ clusterDns: '10.43.0.10', clusterCidr: '10.42.0.0/16' })).reason

async function evictions(status = 201): Promise<number> {
  let count = 0
  const list = { status: 200, body: { items: [{ metadata: { name: 'coredns-1' } }] } }
  await dns.renewCoreDns(
    {
      askAsNode: ({ path }) => {
        if (!path.endsWith('/coredns-1/eviction')) return Promise.resolve(list)
        count++
        return Promise.resolve({ status, body: {} })
      },
    },
    'h1',
  )
  return count
}

it.each([
  'fe80::1%2',
  '127.0.0.1',
  '::1',
  '0.0.0.0',
  '169.254.1.1',
  '2001:db8::53',
  '10.43.0.10',
  'dns.example',
])('leaves out %s', async (server) => {
  machineHas(server)
  await dns.prepare()
  expect([await reason(), await given()]).toEqual(['NoNameServer', 'nameserver 10.1.0.7\n'])
  machineHas(server, '192.0.2.53')
  expect([await reason(), await given()]).toEqual(['Usable', 'nameserver 192.0.2.53\n'])
})

it('looks behind a stub resolver', async () => {
  machineHas('127.0.0.53')
  write('run/systemd/resolve/resolv.conf', 'nameserver fe80::1\nnameserver 192.0.2.53\nsearch shop.example\n')
  expect(await given()).toBe('nameserver 192.0.2.53\nsearch shop.example\n')
})

it('misses no name server in a rehearsal, whose gateway leads nowhere', async () => {
  machineHas()
  write('proc/net/route', 'eth0\t00000000\t010200C0\t0003\n')
  write('run/muster/rehearsal', '')
  await dns.prepare()
  expect(await reason()).toBe('Offline')
})

it('restarts CoreDNS once after a late lease, and not for a pulled cable', async () => {
  machineHas()
  await dns.prepare()
  expect([await reason(), await evictions()]).toEqual(['Offline', 0])
  write('proc/net/route', 'enp1s0\t00000000\t010200C0\t0003\n')
  expect(await reason()).toBe('NoNameServer')
  machineHas('192.0.2.53')
  expect([await reason(), await evictions(429), await evictions(), await evictions()]).toEqual([
    'Usable',
    1,
    1,
    0,
  ])
  machineHas()
  expect([await reason(), await evictions(), nameServersIn(await given())]).toEqual([
    'NoNameServer',
    0,
    ['192.0.2.53'],
  ])
})

it.each<() => unknown>([
  () => (flags['resolv-conf'] = ['/etc/resolv.conf']),
  () => (flags['kubelet-arg'] = ['resolv-conf=/etc/resolv.conf']),
  () => write('var/lib/rancher/k3s/agent/etc/kubelet.conf.d/90.conf', 'resolvConf: /etc/resolv.conf'),
  () => write('etc/systemd/system/k3s.service.d/a.conf', 'Environment="K3S_RESOLV_CONF=/etc/resolv.conf"'),
])("leaves the user's file alone, and reports its loop: %#", async (set) => {
  machineHas('127.0.0.53')
  await dns.prepare()
  set()
  expect([await dns.prepare(), await reason()]).toEqual([[], 'Loop'])
})
