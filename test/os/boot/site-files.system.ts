// Proves that a file or flag which its reader would refuse or ignore is reported with its line, that correct ones are not,
// and that a machine still boots with all of them.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { stringify } from 'yaml'
import { readConfig } from '../../../src/config/index.ts'
import { gatherConfig } from '../../../src/os/boot/gather-config.ts'
import { machineRule } from '../../../src/os/image/machine-rule.ts'
import { DirectoryMachine } from './directory-machine.ts'

const textOf = (config: object): string =>
  stringify({ ssh_pwauth: false, install: { auto: true }, ...config }, { lineWidth: 0 })

/** Diagnostics as `severity: message | suggestion @ the line that they point to`. */
function reported(config: object): readonly string[] {
  const { diagnostics } = readConfig([{ path: 'site.yaml', text: textOf(config) }], 'machine', [machineRule])
  return diagnostics.map(
    ({ severity, message, suggestion = '', excerpt }) =>
      `${severity}: ${message} | ${suggestion} @ ${excerpt.trim()}`,
  )
}

const file = (path: string, content: string, rest: object = {}): object => ({
  path,
  content: `${content}\n`,
  ...rest,
})
const files = (...written: readonly object[]): object => ({ write_files: written })
const one = (path: string, content: string, rest: object = {}): object => files(file(path, content, rest))
const server = (...args: readonly string[]): object => ({ muster: { k3s: { server_args: args } } })
const agent = (...args: readonly string[]): object => ({ muster: { k3s: { agent_args: args } } })

const dropIn = '/etc/rancher/k3s/config.yaml.d/60-site.yaml'
const registries = '/etc/rancher/k3s/registries.yaml'
const manifest = '/var/lib/rancher/k3s/server/manifests/site.yaml'
const template = '/var/lib/rancher/k3s/agent/etc/containerd/config-v3.toml.tmpl'
const kubelet = '/var/lib/rancher/k3s/agent/etc/kubelet.conf.d/90-site.conf'
const network = '/etc/systemd/network/20-site.network'
const sshd = '/etc/ssh/sshd_config.d/60-site.conf'
const volumes = server('--default-local-storage-path=/srv/volumes')
const volume = (path: string): string =>
  `apiVersion: v1\nkind: PersistentVolume\nspec:\n  hostPath:\n    path: ${path}`
const card = '[Match]\nName=en*\n[Network]\n'
const service = '[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target'
const disk = file('/etc/fstab', 'LABEL=data /srv ext4 defaults 0 2')

const mistakes: readonly (readonly [string, object, RegExp])[] = [
  ['volumes in memory', volumes, /^error: \/srv\/volumes is in memory.*install\.bind_mounts/],
  [
    'volumes, perhaps on another system',
    { ...volumes, install: undefined },
    /^warning: \/srv\/volumes is in memory/,
  ],
  [
    'volumes on a tmpfs',
    { ...volumes, ...one('/etc/fstab', 'tmpfs /srv tmpfs defaults') },
    /^error: .*in memory/,
  ],
  [
    'volumes beside a bind mount',
    { ...volumes, install: { bind_mounts: ['/srv/vol'] } },
    /^error: .*in memory/,
  ],
  ['snapshots in memory', server('--etcd-snapshot-dir', '/backup'), /^error: .*snapshots/],
  [
    "the kubelet's data in memory",
    one(dropIn, 'debug: true\nkubelet-arg: [root-dir=/kubelet]'),
    /^error: \/kubelet is in memory.*@ kubelet-arg/,
  ],
  ["etcd's log in memory", server('--etcd-arg=wal-dir=/wal'), /^error: .*write-ahead/],
  [
    'an audit log in memory',
    server('--kube-apiserver-arg=audit-log-path=/var/log/audit.log'),
    /^warning: .*audit log/,
  ],
  [
    'a PersistentVolume in memory',
    one(manifest, volume('/var/db')),
    /^error: \/var\/db is in memory.*@ path: \/var\/db/,
  ],
  [
    'Longhorn in memory',
    one(
      manifest,
      'apiVersion: helm.cattle.io/v1\nkind: HelmChart\nspec:\n  chart: longhorn\n  failurePolicy: abort\n  valuesContent: |\n    defaultDataPath: /data',
    ),
    /^error: \/data is in memory/,
  ],
  ['appending to a file that persists', one(manifest, '# more', { append: true }), /appended again/],

  [
    'a role label',
    agent('--node-label=a=b', '--node-label=node-role.kubernetes.io/line=true'),
    /^error: .*`node-role.kubernetes.io\/line`.*kubectl label node.*@ .*node-role/,
  ],
  [
    'a role label in a drop-in',
    one(dropIn, 'node-label+:\n- a=b\n- node-role.kubernetes.io/line=true'),
    /^error: .*kubectl label node.*@ - node-role/,
  ],
  [
    'a reserved label through the kubelet',
    agent('--kubelet-arg=node-labels=a=b,k8s.io/c=d'),
    /^error: .*`k8s.io\/c`/,
  ],
  ['a label with a space', one(dropIn, 'node-label: site=Hall 7'), /^error: .*not a valid label/],
  ['a taint without an effect', server('--node-taint=dedicated=db'), /^error: .*not a valid taint/],
  ['a mistyped kubelet flag', agent('--kubelet-arg=max-pod=200'), /^error: .*`max-pods`/],
  ['a removed kubelet flag', agent('--kubelet-arg=network-plugin=cni'), /^error: the kubelet has no flag/],
  ['an unknown kubelet flag', agent('--kubelet-arg=quantum=1'), /^warning: unknown kubelet flag/],
  ['a threshold with =', agent('--kubelet-arg=eviction-hard=memory.available=1Gi'), /^error: .*thresholds/],
  ['a component flag with a space', one(dropIn, 'kubelet-arg: [max-pods 200]'), /^error: .*`name=value`/],
  ['a switch that is no boolean', server('--secrets-encryption=yes'), /^error: .*`true` or `false`/],
  ['a count with a unit', server('--etcd-snapshot-retention=7d'), /^error: .*an integer/],
  [
    'a file that nothing writes',
    server('--kube-apiserver-arg=audit-policy-file=/etc/audit.yaml'),
    /^warning: .*does not write \/etc\/audit.yaml/,
  ],

  ['a drop-in that is no YAML', one(dropIn, 'debug: true\n node-label: a=b'), /^error: not valid YAML/],
  ['a drop-in that is a command line', one(dropIn, '--debug'), /^error: not a map/],
  ['labels as a map', one(dropIn, 'node-label:\n  a: b'), /^error: .*not a map/],
  ['a key that every object has', one(dropIn, 'constructor: a'), /^warning: unknown k3s flag/],
  ['a mistyped key', one(dropIn, 'node-labels: [a=b]'), /^warning: .*`node-label`/],
  ["a key that replaces muster's", one(dropIn, 'node-ip: 192.0.2.7'), /^warning: `node-ip` replaces/],
  [
    'a compressed drop-in',
    files({ path: dropIn, encoding: 'gz+b64', content: gzipSync('\ndebug: ja\n').toString('base64') }),
    /^error: line 2: /,
  ],
  [
    'an open quote in registries.yaml',
    one(registries, 'mirrors:\n  "r.example.org:5000:\n    endpoint: ["https://r.example.org:5000"]'),
    /^error: not valid YAML.*@ "r.example.org:5000:$/,
  ],
  ['an unquoted star', one(registries, 'mirrors:\n  *:'), /^error: not valid YAML.*@ \*:/],
  [
    'an endpoint that is no list',
    one(registries, 'mirrors:\n  docker.io:\n    endpoint: https://r'),
    /^error: `endpoint` must be a list.*@ endpoint/,
  ],
  ['registries.yml', one('/etc/rancher/k3s/registries.yml', 'mirrors: {}'), /^warning: .*registries\.yaml\?/],
  [
    'a manifest without a kind',
    one(manifest, `${volume('/var/openebs')}\n---\napiVersion: v1`),
    /^error: .*no `kind`/,
  ],
  ['a kubelet drop-in without its kind', one(kubelet, 'maxPods: 200'), /^error: the kubelet exits/],
  [
    'a kubelet drop-in named .yaml',
    one(kubelet.replace(/conf$/, 'yaml'), 'maxPods: 200'),
    /^warning: the kubelet ignores/,
  ],
  ['a template without the base', one(template, '[plugins.x]'), /^warning: .*template "base"/],
  ['an open template', one(template, '{{ template "base" . }\n[plugins]'), /^error: `\{\{` is not closed/],

  ['a .network without [Match]', one(network, '[Network]\nDHCP=yes'), /^error: .*\[Match\]/],
  [
    'a section in lower case',
    one(network, '[Match]\nName=en*\n[network]\nDHCP=yes'),
    /^error: .*\[Network\]\?/,
  ],
  [
    'a comment behind an address',
    one(network, `${card}Address=192.0.2.7/24 # mine`),
    /^error: .*`Address`.*@ Address/,
  ],
  ['a gateway with a prefix', one(network, `${card}Gateway=192.0.2.1/24`), /^error: .*`Gateway`/],
  [
    'a mistyped key of networkd',
    one(network, `${card}DHCP=yes\nAdress=192.0.2.7/24`),
    /^warning: .*`Address`\?/,
  ],
  ['eth0', one(network, '[Match]\nName=eth0\n[Network]\nDHCP=yes'), /^warning: .*enp1s0/],
  ['a .link file', one('/etc/systemd/network/10-lan.link', '[Link]\nName=lan'), /^warning: udev sets up/],
  [
    'a sysctl file without .conf',
    one('/etc/sysctl.d/90-site', 'vm.swappiness=1'),
    /^warning: systemd ignores/,
  ],

  ['a unit of k3s', one('/etc/systemd/system/k3s.service', service), /^error: this unit would hide/],
  [
    'a drop-in without a section',
    { stages: { boot: [{ systemctl: { overrides: [{ service: 'ssh', content: 'Nice=1\n' }] } }] } },
    /^error: .*outside a section/,
  ],
  [
    'a second ExecStart for k3s',
    one('/etc/systemd/system/k3s.service.d/a.conf', '[Service]\nExecStart=/bin/k3s'),
    /^error: .*second/,
  ],
  [
    'a mount unit of another name',
    one('/etc/systemd/system/data.mount', '[Mount]\nWhere=/mnt/data'),
    /^error: .*mnt-data\.mount/,
  ],

  [
    'a space in the options of fstab',
    one('/etc/fstab', 'LABEL=a /a ext4 defaults, nofail 0 2'),
    /^warning: the options end/,
  ],
  [
    'an fstab line without a mount point',
    one('/etc/fstab', 'LABEL=a ext4 defaults'),
    /^error: not a valid fstab/,
  ],
  [
    'a disk over /var',
    one('/etc/fstab', 'LABEL=a /var ext4 defaults 0 2'),
    /^error: .*hide \/var\/lib\/muster/,
  ],
  [
    'a file below a later mount',
    { ...one('/srv/a', 'a'), stages: { boot: [{ files: [disk] }] } },
    /^warning: .*hiding the file/,
  ],

  [
    'a mistyped option of sshd',
    one(sshd, 'PasswordAuthentification no'),
    /^error: .*`PasswordAuthentication`\?/,
  ],
  ['a value that sshd refuses', one(sshd, 'PermitRootLogin false'), /^error: .*sshd would not start/],
  [
    'an sshd_config without the keys',
    one('/etc/ssh/sshd_config', 'Port 22'),
    /^warning: sshd would not read the keys/,
  ],
  [
    'a sudoers file with a dot',
    one('/etc/sudoers.d/ops.conf', 'ops ALL=(ALL) ALL'),
    /^warning: sudo ignores/,
  ],
  [
    "root's file in a home",
    one('/home/ops/.ssh/authorized_keys', 'a', { permissions: '0600' }),
    /^warning: .*ops cannot read/,
  ],
]

describe('a mistake', () => {
  it.each(mistakes)('is reported: %s', (_, config, expected) => {
    expect(reported(config)).toEqual([expect.stringMatching(expected)])
  })

  it('is only a warning on a machine that has it already', async () => {
    const machine = new DirectoryMachine()
    try {
      for (const [name, config] of mistakes) {
        machine.file('/config/cloud-config/site.yaml', textOf(config))
        const { diagnostics, leftOut, notes } = await gatherConfig(machine, 'installed')
        expect([diagnostics.map(({ severity }) => severity), leftOut, notes], name).toEqual([
          ['warning'],
          [],
          [],
        ])
      }
    } finally {
      machine.remove()
    }
  })
})

it.each<readonly [string, object]>([
  ['volumes below a bind mount', { ...volumes, install: { bind_mounts: ['/srv/'] } }],
  ['volumes on a disk', { ...volumes, ...files(disk, file('/srv/a', 'a')) }],
  ['volumes that a command mounts', { ...volumes, runcmd: ['mount /dev/sdb /srv'] }],
  [
    'snapshots in the data directory',
    server('--etcd-snapshot-dir=/var/lib/rancher/snapshots', '--kube-apiserver-arg=audit-log-path=-'),
  ],
  [
    'labels and taints',
    agent(
      '--node-label=topology.kubernetes.io/zone=a,node.kubernetes.io/b=,c',
      '--node-taint=node-role.kubernetes.io/x:NoSchedule',
    ),
  ],
  [
    'flags of the kubelet',
    agent(
      '--kubelet-arg=--max-pods=200',
      '--kubelet-arg=feature-gates+=A=true',
      '--kubelet-arg=eviction-hard=memory.available<1Gi,nodefs.available<5%',
    ),
  ],
  [
    'a drop-in in YAML 1.1',
    one(dropIn, 'debug: yes\ndebug: no\nnode-label+: [a=b]\nprotect-kernel-defaults: true'),
  ],
  [
    'registries',
    one(
      registries,
      'mirrors:\n  "*":\n  docker.io:\n    endpoint: [https://r]\n    rewrite: {"^a": b}\nconfigs:\n  r:\n    auth: {username: a, password: 1234}\n    tls: {insecure_skip_verify: yes}',
    ),
  ],
  [
    'a pod that mounts the system',
    one(
      manifest,
      '---\n# empty\n---\napiVersion: v1\nkind: Pod\nspec: {volumes: [{hostPath: {path: /var/run}}, {name: a, hostPath: {path: /var/lib/docker}}], containers: [{volumeMounts: [{name: a, readOnly: true}]}]}',
    ),
  ],
  ['a template', one(template, '{{ template "base" . }}\n{{- if .IsRunningInUserNS }}\na = 1\n{{ end -}}')],
  [
    'a static address',
    one(
      network,
      `# a\n${card}Address = fd00::7/64\nAddress=192.0.2.7/24\nGateway=_dhcp4\nDNS=192.0.2.1 \\\n  192.0.2.2\n[DHCPServer]\nPoolSize=9`,
    ),
  ],
  ['an fstab', one('/etc/fstab', '# disks\n/swap none swap sw\nLABEL=a /var/lib/rancher ext4 nofail # fast')],
  ['options of sshd', one(sshd, 'permitrootlogin=No\nMatch User a\n  X11Forwarding no # why')],
])('nothing is reported for %s', (_, config) => {
  expect(reported(config)).toEqual([])
})

// Skipped without Debian's sshd, which is the reference here.
it.skipIf(!existsSync('/usr/sbin/sshd'))('agrees with sshd on which lines it refuses', () => {
  for (const line of [
    'Protocol 2',
    'UseDNS false',
    'UseDNS NO',
    'Ciphers',
    'ForwardAgent no',
    'MaxStartups 10',
  ]) {
    const { stderr } = spawnSync('sh', ['-c', 'echo "$0" | /usr/sbin/sshd -t -f /dev/stdin', line], {
      encoding: 'utf8',
    })
    expect(reported(one(sshd, line)).length > 0, line).toBe(/line 1: (?!Deprecated)/.test(stderr))
  }
})

it('warns of a HelmChart that would be reinstalled after a failed upgrade, unless it says so', () => {
  const chart = (rest: string): object =>
    one(manifest, `apiVersion: helm.cattle.io/v1\nkind: HelmChart\nspec:\n  chart: shop${rest}`)
  expect(reported(chart(''))).toEqual([
    expect.stringMatching(/^warning: .*volume.*failurePolicy: abort.*@ spec:/),
  ])
  for (const policy of ['abort', 'reinstall'])
    expect(reported(chart(`\n  failurePolicy: ${policy}`))).toEqual([])
})
