// Proves what is said of a changed configuration of a site: each value that differs and no secret, the keys that belong to
// one machine, and whether a machine has to start again for it.
import { expect, it } from 'vitest'
import type { AgentConfig } from '../../src/config/index.ts'
import { actionFor, machineKeysChanged, readConfig, siteChanges } from '../../src/config/index.ts'

const before = `
muster:
  token_file: /a
  control_plane: 3
  log_level: info
users:
  - {name: admin, passwd: first, groups: [admin]}
  - {name: guest}
write_files:
  - {path: /etc/motd, content: hello}
k3s: {env: {HTTPS_PROXY: one}}
`
const after = `
# Comments, the order and the form of lists are no changes.
k3s: {env: {HTTPS_PROXY: two}}
users:
  - {name: admin, passwd: second, groups: [admin, docker]}
muster: {token_file: /a, control_plane: 5, log_level: info, peers: [192.0.2.1]}
write_files:
  - path: /etc/motd
    content: bye
`

it('names each value that differs, and hides secrets', () => {
  expect(siteChanges(before, after)).toEqual([
    { key: 'k3s.env.HTTPS_PROXY', from: '(hidden)', to: '(hidden)' },
    { key: 'muster.control_plane', from: 3, to: 5 },
    { key: 'muster.peers', from: undefined, to: ['192.0.2.1'] },
    { key: 'users.admin.groups', from: ['admin'], to: ['admin', 'docker'] },
    { key: 'users.admin.passwd', from: '(hidden)', to: '(hidden)' },
    { key: 'users.guest.name', from: 'guest', to: undefined },
    { key: 'write_files./etc/motd.content', from: '(hidden)', to: '(hidden)' },
  ])
  expect(siteChanges(after, after)).toEqual([])
})

const network = (match: string): string => `write_files:
  - path: /etc/systemd/network/10-a.network
    content: |
      [Match]
      ${match}
      [Network]
      Address=192.0.2.11/24
`

it.each<readonly [string, string, readonly string[]]>([
  ['hostname: a', 'hostname: a', []],
  ['hostname: a', '{}', ['hostname']],
  ['{}', 'hostname: a', ['hostname']],
  ['{}', 'hostname: "edge-{{ trunc 4 .MachineID }}"', []],
  ['{}', 'muster: {k3s: {enabled: true}}', []],
  ['{}', 'muster: {k3s: {enabled: false}, roles: [worker]}', ['muster.k3s.enabled', 'muster.roles']],
  ['p2p: {role: master}', 'p2p: {role: worker}', ['p2p.role']],
  ['muster: {zone: one}', 'muster: {zone: two}', ['muster.zone']],
  ['{}', 'muster: {k3s: {external_ip: 192.0.2.1}}', ['muster.k3s.external_ip']],
  ['{}', 'muster: {listen: {announce: [203.0.113.7]}}', ['muster.listen.announce']],
  ['{}', 'muster: {discovery: {relays: [203.0.113.7]}}', []],
  ['{}', network('Name=en*'), ['write_files./etc/systemd/network/10-a.network.content']],
  ['{}', network('Name=br0'), []],
  ['{}', network('Name=en*\n      PermanentMACAddress=52:54:00:12:34:56'), []],
])('from %s to %s changes keys of one machine: %j', (from, to, keys) => {
  expect(machineKeysChanged(from, to)).toEqual(keys)
})

const config = (text: string): AgentConfig => readConfig([{ path: 'site.yaml', text }], 'machine').config!

const file = (path: string, more = ''): string => `{path: ${path}, content: a${more}}`
const registries = "{path: /etc/rancher/k3s/registries.yaml, content: 'ca_file: /etc/ssl/own.pem'}"
const two = 'users: [{name: ann}, {name: bob}]'

it.each([
  [
    '{}',
    'muster: {control_plane: 5, timers: {dead_after: 1m}, bootstrap: {expect: 3}}',
    'nothing',
    'nothing',
  ],
  ['{}', 'install: {device: /dev/sda}', 'nothing', 'nothing'],
  ['{}', 'install: {bind_mounts: [/opt/a]}', 'reboot', 'nothing'],
  ['{}', 'muster: {k3s: {api_from: [members]}}', 'agent', 'agent'],
  ['{}', 'muster: {roles: [witness]}', 'reboot', 'agent'],
  ['{}', `write_files: [${file('/var/lib/rancher/k3s/server/manifests/a.yaml')}]`, 'agent', 'nothing'],
  ['{}', `write_files: [${file('/var/lib/rancher/k3s/server/manifests/../token')}]`, 'reboot', 'nothing'],
  ['{}', `write_files: [${registries}, ${file('/etc/ssl/own.pem')}]`, 'k3s', 'nothing'],
  ['{}', `write_files: [${registries}, ${file('/etc/ssl/other.pem')}]`, 'reboot', 'nothing'],
  ['{}', `write_files: [${file('/etc/rancher/k3s/registries.yaml', ', append: true')}]`, 'reboot', 'nothing'],
  [two, 'users: [{name: ann}]', 'live', 'nothing'],
  [two, 'users: [{name: bob}]', 'reboot', 'nothing'],
  [two, 'users: [{name: bob, uid: 1001}]', 'live', 'nothing'],
  [two, 'users: [{name: ann, passwd: $6$a$b}]', 'agent', 'nothing'],
  ...[
    'runcmd: [usermod -aG video bob]',
    'stages: {boot: [{authorized_keys: {bob: [github:bob]}}]}',
    `write_files: [${file('/etc/bob', ', owner: bob')}]`,
  ].map((more) => [`${two}\n${more}`, `users: [{name: ann}]\n${more}`, 'reboot', 'nothing']),
])('from %s to %s, a machine needs: %s, and an agent alone: %s', (from, to, machine, agent) => {
  expect(actionFor(config(from), config(to), 'machine')).toBe(machine)
  expect(actionFor(config(from), config(to), 'agent')).toBe(agent)
})
