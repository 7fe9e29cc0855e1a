// Proves that settings for a program that the image lacks do not pass without a word, wherever they are written, and that
// those which are read pass without one.
import { expect, it } from 'vitest'
import { readConfig } from '../../src/config/index.ts'

const warningsOf = (config: object): readonly string[] =>
  readConfig([{ path: 'site.yaml', text: JSON.stringify({ ssh_pwauth: false, ...config }) }], 'machine')
    .diagnostics.filter(({ path }) => path.endsWith('.path'))
    .map(({ path, message, suggestion }) => `${path}: ${message} ${suggestion ?? ''}`)

it.each([
  [
    '/etc/NetworkManager/system-connections/eth0.nmconnection',
    'only read by NetworkManager.*systemd-networkd',
  ],
  ['/etc/netplan/50-static.yaml', 'only read by netplan.*systemd-networkd'],
  ['/etc/sysconfig/network-scripts/ifcfg-eth0', 'Red Hat or SUSE .*systemd-networkd'],
  ['/etc/sysconfig/network/ifcfg-eth0', 'Red Hat or SUSE'],
  ['/etc/network/interfaces', 'only read by ifupdown'],
  ['/etc/network/interfaces.d/eth0', 'only read by ifupdown'],
  ['/etc/chrony/chrony.conf', 'timesyncd'],
  ['/etc/cron.d/backup', 'reconcile'],
  ['/etc/rc.local', 'runcmd'],
  ['/etc/default/grub', 'kernel-arguments'],
  ['/etc/systemd/network/static.conf', 'only reads files that end in'],
  ['/etc/systemd/network/übergang.network', "image's default network file"],
])('nobody reads %s', (path, expected) => {
  const file = { path, content: 'x' }
  const found = [
    ...warningsOf({ write_files: [file] }),
    ...warningsOf({
      stages: { initramfs: [{ files: [file], downloads: [{ path, url: 'https://x.example/y' }] }] },
    }),
  ]
  expect(found.map((each) => each.split(': ')[0])).toEqual([
    'write_files.0.path',
    'stages.initramfs.0.files.0.path',
    'stages.initramfs.0.downloads.0.path',
  ])
  for (const each of found) expect(each).toMatch(new RegExp(expected))
})

it.each([
  '/etc/systemd/network/config.network',
  '/etc/systemd/network/10-bond.netdev',
  '/etc/systemd/network/10-eth0.network.d/more.conf',
  '/etc/systemd/networkd.conf',
  '/etc/networks',
  '/etc/sysctl.d/90-own.conf',
  '/etc/rancher/k3s/registries.yaml',
])('somebody reads %s', (path) => {
  expect(warningsOf({ write_files: [{ path, content: 'x' }] })).toEqual([])
})
