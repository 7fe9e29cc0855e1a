// Proves that validation finds what would fail or be lost on a machine, and that a machine with such a file still boots.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { validateConfig } from '../../src/client/validate-config.ts'
import { tokenOf, tokenPrimitives } from '../../src/components/keys.ts'
import { newVoucher } from '../../src/components/vouchers.ts'
import { keysOf } from '../../src/core/token/key-schedule.ts'
import { applyEarly } from '../../src/os/boot/apply.ts'
import { gatherConfig } from '../../src/os/boot/gather-config.ts'
import { muster } from '../cli/fake-agent.ts'
import { DirectoryMachine } from '../os/boot/directory-machine.ts'

let machine: DirectoryMachine
beforeEach(() => {
  machine = new DirectoryMachine('installed')
})
afterEach(() => machine.remove())

const siteFile = '/config/cloud-config/site.yaml'
const { token, operatorKey } = newNetwork({ name: 'shop' })
const keys = keysOf(tokenOf(token), tokenPrimitives)

function said(text: string): string {
  return validateConfig([{ path: 'site.yaml', text }])
    .diagnostics.filter(({ message }) => !/^no (token|user)/.test(message))
    .map(({ severity, path, message }) => `${severity} ${path}: ${message}`)
    .join('\n')
}

const file = (path: string, content: string): string =>
  `write_files: [${JSON.stringify({ path, content })}]\n`
const fstab = (content: string): string => file('/etc/fstab', content)
const unit = (lines: string): string =>
  file('/etc/systemd/system/a.mount', `[Mount]\n${lines.replaceAll(' ', '\n')}`)
const manifest = (content: string): string => file('/var/lib/rancher/k3s/server/manifests/a.yaml', content)
const backups = 'install: {auto: true}\nmuster: {backup: {directory: /srv/b}}\n'
const inMemory = 'error muster.backup.directory: /srv/b is in memory'
const volumes = (path: string): string => `k3s: {args: [--default-local-storage-path=${path}]}\n`

function withVoucher(networkId: string, year: string): string {
  const voucher = newVoucher({
    networkId,
    machines: 3,
    until: new Date(year),
    operator: operatorKey.privateKeyText,
  })
  return `muster: {token: ${token}, voucher: ${voucher}}`
}

it.each(
  [
    [`${backups}runcmd: [mkdir -p /srv/b]`, inMemory],
    [`${backups}runcmd: [mount -t tmpfs tmpfs /srv/b]`, inMemory],
    [`${backups}runcmd: [mount --bind /home/b /srv/b]`, inMemory],
    [`${backups}runcmd: [ln -s /tmp/b /srv/b]`, inMemory],
    [`${backups}runcmd: [mkdir /srv/b && mount /dev/sdb1 /mnt]`, inMemory],
    [backups + fstab('/home/b /srv/b none bind 0 0'), inMemory],
    [backups + fstab('/home/b.img /srv/b ext4 loop 0 0'), inMemory],
    [backups + fstab('/dev/zram0 /srv ext4 defaults 0 0'), inMemory],
    [backups + fstab('overlay /srv overlay lowerdir=/a,upperdir=/run/u,workdir=/run/w 0 0'), inMemory],
    [backups + unit('What=tmpfs Where=/srv Type=tmpfs'), inMemory],
    [volumes('/dev/shm/v'), 'is in memory'],
    [volumes('data/v'), 'is in memory'],
    [volumes(''), 'has no value'],
    [
      volumes('/data') + fstab('LABEL=d /data ext4 nofail 0 2'),
      'without its disk, the volumes would be in memory',
    ],
    ['install: {ephemeral_mounts: [/var/lib/rancher]}', 'error install.ephemeral_mounts: puts'],
    ['install: {ephemeral_mounts: [/var/lib/rancher/k3s/server/db/etcd]}', "etcd's data"],
    ['install: {ephemeral_mounts: [/var//lib/muster]}', 'cannot be mounted over'],
    ['runcmd: [ln -s /data /var/lib/rancher/k3s/storage]', 'the volumes'],
    [fstab('tmpfs /var/lib/longhorn tmpfs defaults 0 0'), 'puts /var/lib/longhorn in memory'],
    [fstab('LABEL=d /opt ext4 defaults 0 2'), 'hides /opt/local-path-provisioner'],
    [`${fstab('LABEL=d /srv ext4 defaults 0 2')}install: {bind_mounts: [/srv/a]}`, 'hides /srv/a'],
    [`${fstab('LABEL=d /a ext4 defaults 0 2')}install: {data_disks: [{name: a, mount: /a}]}`, 'hides /a'],
    [unit('What=/dev/sdb1 Where=/var/lib'), 'would hide /var/lib/muster'],
    [unit('What=/dev/sdb1 Where=/var/lib/rancher'), 'hides the images'],
    [`${file('/data/a', 'a')}runcmd: [mount /dev/sdb1 /data]`, 'hiding the file'],
    [manifest('hostPath: {path: /var/lib/postgresql}'), 'is in memory'],
    [manifest('hostPath: {path: /var/lib/till-db}'), 'is in memory'],
    [manifest('nodePathMap: [{paths: ["/persist/a", "/b"]}]'), '/b is in memory'],
    [manifest('nodePathMap:\n- paths:\n  - /b'), '/b is in memory'],
    ['install: {source: "oci:registry.example.com/Shops/os:1"}', 'lowercase'],
    ['install: {system: {uri: "oci:registry.example.com/os:"}}', 'error install.system'],
    ['install: {source: "dir:"}', 'names no path'],
    ['install: {device: /dev/nvme0n1p1}', 'names a partition'],
    ['install: {device: /dev/nvme0}', 'names a controller'],
    ['install: {device: /dev/disk/by-id/}', 'is incomplete'],
    ['install: {device: /dev/$DISK}', 'a variable'],
    ['install: {device: "/dev/sda "}', 'a blank'],
    [fstab('UUID= /data ext4 defaults 0 2'), 'names no disk'],
    [fstab('LABEL=a /data ext4 defaults\nLABEL=b /data ext4 defaults'), 'line 1 already mounts /data'],
    ['install: {device: /dev/md0}', 'RAID'],
    ['install: {device: /dev/sd*}', 'takes no pattern'],
    ['install: {disk: {max_size: 500M}}', 'max_size is below'],
    [
      'install: {disk: {serial: A}, data_disks: [{name: a, mount: /a, disk: {serial: A}}]}',
      'selects the system disk',
    ],
    ['install: {partitions: {persistent: {size: 100}}}', 'at least 1024 MiB'],
    ['install: {partitions: {efi: {size: 16}}}', 'FAT32'],
    ['install: {partitions: {state: {size: 8}}}', 'a slot of 8 MiB'],
    ['install: {extra-partitions: [{name: a, size: 9, label: 2024}]}', 'must be a string'],
    ['install: {encrypt: tpm}\nmuster: {token_file: /t}', 'error install.encrypt'],
    ['install: {auto: true}\nmuster: {token_file: /t}', 'nothing in this configuration writes'],
    [`${file('/t', 'nonsense')}muster: {token_file: /t}`, 'is not a valid token'],
    [`muster: {token: ${token}, addresses: {ipv4: 10.9.0.0/28}, bootstrap: {expect: 20}}`, 'room for 14'],
    [withVoucher(keys.networkId, '2020'), 'has expired'],
    [withVoucher('0'.repeat(64), '2200'), 'another token'],
    ['muster: {listen: {port: 6443}}', 'used by the Kubernetes API'],
    ['muster: {metrics: {listen: ":4710"}}', 'used by peer connections'],
    ['muster: {k3s: {cluster_domain: .local}}', 'not a domain name'],
    [
      'muster: {k3s: {cluster_cidr: "10.42.0.0/16,fd42::/64", service_cidr: "10.43.0.0/16,fd43::/112"}}',
      '/48 to /63',
    ],
    ['timezone: Europe/BERLIN', 'unknown time zone'],
    ['timezone: PST', 'unknown time zone'],
    [file('/etc/a/', 'a'), 'is a directory'],
    [`#${'x'.repeat(300_000)}`, 'larger than the 256 KiB'],
  ].map(([text = '', expected = '']) => ({ text, expected })),
)('reports case %#: $expected', async ({ text, expected }) => {
  expect(said(text)).toContain(expected)
  machine.file(siteFile, text)
  expect(await gatherConfig(machine, 'installed')).toMatchObject({
    sources: [{ path: siteFile }],
    leftOut: [],
  })
})

it.each([
  backups + fstab('/persist/b /srv/b none bind 0 0'),
  backups + fstab('LABEL=b /srv ext4 nofail 0 0'),
  `${backups}runcmd: ["mount -t nfs nas:/b /srv/b"]`,
  `${backups}runcmd: ["mount -t cifs //nas/b /srv/b"]`,
  `${backups}runcmd: [ln -s /persist/b /srv/b]`,
  fstab('LABEL=fast /var/lib/rancher ext4 defaults 0 2'),
  'install: {ephemeral_mounts: [/var/log/pods], device: /dev/mmcblk0}',
  'runcmd: [ln -s /opt/a /usr/bin]',
  'timezone: CET',
  'timezone: Asia/Kolkata',
  `install: {encrypt: tpm}\n${withVoucher(keys.networkId, '2200')}`,
])('accepts case %#', (text) => {
  expect(said(text)).toBe('')
})

const script = (text: string): string => `runcmd: [${JSON.stringify(text)}]\n`

it.each([
  backups + script('for d in /srv /b; do mount $d; done'),
  backups + script('D=/srv\nmount LABEL=d "$D"'),
  backups + script('mount -t nfs nas:/b \\\n  /srv'),
  backups + script('cat >>/etc/fstab <<E\nLABEL=d /srv ext4 defaults 0 2\nE'),
  backups + script('zpool import srv'),
  backups + file('/etc/systemd/system/a.service', '[Service]\nExecStart=/bin/mount nas:/b /srv'),
  backups + file('/etc/udev/rules.d/a.rules', 'ACTION=="add", RUN+="/bin/systemd-mount $devnode /srv"'),
  backups + file('/etc/auto.master.d/a.autofs', '/srv /etc/auto.nas'),
  script('ln -sf /etc/ca.crt /var/lib/rancher/k3s/server/tls/server-ca.crt'),
  script('ln -s /etc/policies /var/lib/rancher/k3s/server/'),
  file('/etc/systemd/network/a.network', '[Match]\nName=en*\n[Network]\n') +
    script('cat /config/address >>/etc/systemd/network/a.network'),
  `k3s: {args: [--resolv-conf=/etc/pods]}\n${file('/etc/pods', 'search a')}${script('cat /config/dns >>/etc/pods')}`,
])('does not refuse what a program completes on the machine: case %#', (text) => {
  expect(said(text)).not.toMatch(/^error/m)
})

it('the boot server of a node refuses what validation refuses', async () => {
  const server = fork(
    join(import.meta.dirname, '../../src/cli/main.ts'),
    ['machine', 'serve-netboot', '--root', machine.root],
    { execArgv: [] },
  )
  server.send({ config: 'timezone: Mars', interface: 'none' })
  const [[message]] = await Promise.all([once(server, 'message'), once(server, 'exit')])
  expect(JSON.stringify(message)).toContain('unknown time zone')
}, 60_000)

it.each([
  ['status', '--root', ''],
  ['agent', '--root', ''],
  ['machine', 'status', '--root', ''],
  ['netboot', 'open', '--interface', ''],
])('a command takes an empty value that means the default: %s %s', async (...words) => {
  expect((await muster([...words, '--help'])).code).toBe(0)
})

it('the installer refuses what validation refuses', async () => {
  machine.file(
    '/etc/muster/site.yaml',
    'install: {auto: true, wipe: foreign, disk: {serial: }}\ntimezone: Mars\n',
  )
  machine.file('/disk', '')
  const { code, stderr } = await muster([
    'install',
    '--root',
    machine.root,
    '--device',
    join(machine.root, 'disk'),
  ])
  expect(stderr).toMatch(/error: install.disk.serial: has no value[^]*error: timezone/)
  expect(code).toBe(4)
})

it.each([
  [['install', '--dry-run', '--device', ''], '--device needs a value'],
  [['machine', 'rollback', '--reason', '--force'], '--reason needs a value'],
  [['machine', 'reset', '--root', '', '--dry-run'], '--root needs a value'],
  [['status', '--socket='], '--socket needs a value'],
  [['config', 'validate', ''], 'FILE is empty'],
  [['machine', 'reset', '--level', 'data', '--dry-run'], 'MUSTER_HOST is empty'],
])('a command refuses a variable that was not set: %j', async (words, expected) => {
  expect((await muster(words, { MUSTER_ROOT: machine.root, MUSTER_HOST: '' })).stderr).toContain(expected)
})

describe('a boot', () => {
  const encoded = Buffer.from(`install: {wipe: foreign}\n#${' '.repeat(2_000)}`).toString('base64')

  it.each([
    ['has no value', ''],
    ['is cut off', encoded],
    ['is wrapped', encoded.replaceAll(/.{76}/g, '$& ')],
  ])('skips a kernel parameter that %s', async (fault, value) => {
    machine.file('/proc/cmdline', `${`muster.config=${value}`.slice(0, 2_047)}\n`)
    expect(await gatherConfig(machine, 'live')).toMatchObject({
      sources: [],
      leftOut: [expect.stringContaining(fault)],
    })
  })

  it('joins no open network because the file with the password has an error', async () => {
    machine.file(siteFile, 'wifi: {ssid: Shop}')
    machine.file('/config/cloud-config/wifi.yaml', 'wifi: {password: short}')
    expect((await gatherConfig(machine, 'installed')).config?.machine).not.toHaveProperty('wifi')
  })

  it("links the image's container images onto the disk that /etc/fstab mounts", async () => {
    const images = '/var/lib/rancher/k3s/agent/images'
    machine.file(siteFile, fstab('LABEL=fast /var/lib/rancher ext4 defaults 0 2\n'))
    machine.file('/usr/lib/muster/airgap/new.tar', '')
    machine.programs.set('/bin/sh -c #!/bin/sh', () => {
      for (const name of ['own.tar', 'muster-staged-a.tar']) machine.file(`${images}/${name}`, '')
      symlinkSync('/usr/lib/muster/airgap/old.tar', join(machine.root, images, 'old.tar'))
    })
    await applyEarly(machine)
    expect(readdirSync(join(machine.root, images))).toEqual([
      '.cache.image',
      '.cache.json',
      'new.tar',
      'own.tar',
    ])
  })
})

it('names a limit before any check that compares all entries', () => {
  const users = Array.from({ length: 501 }, (_, at) => `{name: u${at}}`)
  expect(said(`users: [${users.join(', ')}]`)).toBe('error users: has 501 users, and the limit is 500')
})

it('refuses one static address for several machines, but not for one', () => {
  const network = file(
    '/etc/systemd/network/10-lan.network',
    '[Match]\nName=en*\n[Network]\nAddress=192.0.2.5/24',
  )
  const site = (count: number): string =>
    `muster: {token: ${token}, bootstrap: {expect: ${count}}}\n${network}`
  expect(said(site(3))).toContain('error write_files.0.content: every machine would get the same address')
  expect(said(site(1)) + said(`hostname: till\n${site(3)}`)).not.toContain('same address')
})
