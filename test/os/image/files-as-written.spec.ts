// Proves that configurations as people write them are read as they are meant, or that each mistake is named: what is
// valid here does what it says on a machine.
import { describe, expect, it } from 'vitest'
import type { AgentConfig } from '../../../src/config/index.ts'
import { readConfig } from '../../../src/config/index.ts'
import { loginRule } from '../../../src/os/image/login-rule.ts'
import { machineRule } from '../../../src/os/image/machine-rule.ts'

const read = (text: string): ReturnType<typeof readConfig> =>
  readConfig([{ path: 'site.yaml', text }], 'machine', [loginRule, machineRule])

/** Errors and warnings as `line severity path: message|suggestion`, without those about who may log in. */
function told(text: string): readonly string[] {
  return read(text)
    .diagnostics.filter(
      ({ message }) => !/no one can log in|SSH accepts the password|become part of the value/.test(message),
    )
    .map(
      ({ line, severity, path, message, suggestion = '' }) =>
        `${line} ${severity} ${path}: ${message}|${suggestion}`,
    )
}

function configOf(text: string): AgentConfig {
  const { config, diagnostics } = read(text)
  expect(diagnostics.filter(({ severity }) => severity === 'error')).toEqual([])
  return config!
}

const whole = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGb0cGv6BSyAkyAt3LCqNzAzCFh2c6l+fGpC4PvQmB8N'

describe('a public key', () => {
  const keys = (...lines: readonly string[]): string =>
    `users:\n- name: a\n  ssh_authorized_keys:\n${lines.map((line) => `  - ${line}\n`).join('')}`

  it.each([
    ['wrapped by a mail', `${whole.slice(0, 50)}\n    ${whole.slice(50)} me`, 'is truncated or wrapped'],
    ['cut at its end', whole.slice(0, -6), 'is truncated or wrapped'],
    ['cut after its type', 'ssh-rsa AAAAB3NzaC1yc2EAAAADAQAB', 'is truncated or wrapped'],
    ['the private half', '"-----BEGIN OPENSSH PRIVATE KEY-----"', 'is a private key'],
    ['from PuTTY', '"---- BEGIN SSH2 PUBLIC KEY ----"', 'is in the PuTTY format'],
    [
      'of a type that sshd gave up',
      `ssh-dss ${Buffer.from('\0\0\0\x07ssh-dss\0\0\0\x01a').toString('base64')}`,
      'is a DSA key',
    ],
    ['with the type of another', whole.replace('ssh-ed25519', 'ssh-rsa'), 'is not a public key'],
  ])('%s is an error', (_, key, message) => {
    expect(told(keys(key))).toEqual([
      expect.stringContaining(`4 error users.0.ssh_authorized_keys.0: ${message}`),
    ])
  })

  it.each([
    ['in typographic quotes', `“${whole} me”`],
    ['with a no-break space', whole.replace(' ', '\u00A0')],
    ['with an invisible character', `\u200B${whole}`],
    ['with options', `'restrict,from="192.0.2.1" ${whole}'`],
  ])('%s works', (_, key) => expect(told(keys(key))).toEqual([]))
})

describe('what a machine would leave out', () => {
  it.each([
    ['users: [{name: anna, groups: admin docker}]', 'users.0: user anna was not created: "admin docker"'],
    ['users: [{name: José Müller}]', 'users.0: user "José Müller" was not created'],
    ['users: [{name: a}, {name: “admin”}]', 'users.1: user "“admin”" was not created'],
    ['users: [{name: a, uid: 1000}, {name: b, uid: 1000}]', 'users.1: user b gets uid 1001'],
    ['users: [{name: a, sudo: ALL}]', 'users.0: user a: "ALL" is not a valid sudo rule'],
    ['stages: {boot: [{users: {b c: {}}}]}', 'stages.boot.0.users.b c: user "b c" was not created'],
    ['write_files: [{path: /a, permissions: ‘0644’}]', 'write_files.0: "‘0644’" is not a valid file mode'],
    [
      'write_files: [{path: /a, permissions: "u=rw,go=r"}]',
      'write_files.0: "u=rw,go=r" is not a valid file mode',
    ],
    ['write_files: [{path: “/etc/c”}]', 'write_files.0: "“/etc/c”" is not an absolute path'],
    ['write_files: [{path: etc/d}]', 'write_files.0: "etc/d" is not an absolute path'],
    [
      'write_files: [{path: /e, content: "not base64!", encoding: b64}]',
      'write_files.0: /e: the content is not `b64`',
    ],
    [
      'stages: {boot.after: [{directories: [{path: srv}]}]}',
      'stages.boot.after.0.directories.0: "srv" is not an absolute',
    ],
    [
      'stages: {boot: [{authorized_keys: {bob: []}}]}',
      'stages.boot.0.authorized_keys.bob: keys for bob: no such user',
    ],
    [
      'stages: {network: [{only_os: "(", commands: [a]}]}',
      'stages.network.0.only_os: is not a valid regular expression',
    ],
    ['stages: {boot: [{environment: {A-B: 1}}]}', 'stages.boot.0.environment: "A-B" is not a valid variable'],
    [`hostname: ${'a'.repeat(70)}`, 'hostname: "aaa'],
    ['timezone: Europe/Berlim', 'timezone: unknown time zone Europe/Berlim'],
  ])('is an error: %s', (text, message) => {
    expect(told(text).map((line) => line.replace(/^\d+ /, ''))).toEqual([
      expect.stringContaining(`error ${message}`),
    ])
  })

  it.each([
    [
      'users: [{name: ops, shell: /usr/bin/fish}]',
      'users.0: user ops gets the shell /bin/bash: /usr/bin/fish is not installed',
    ],
    ['users: [{name: ops, shell: /bin/zsh}]', 'users.0: user ops gets the shell /bin/bash'],
    [
      'write_files: [{path: /a, owner: "bob:bob"}]',
      'write_files.0: will be skipped: neither the configuration nor the image has the user bob',
    ],
    ['runcmd: [apt-get install -y vim]', 'runcmd.0: installs packages'],
    ['runcmd: ["cd /tmp && sudo wget https://a.example/b"]', 'runcmd.0: the image has no `wget`'],
    [
      'stages: {boot: [{commands: ["A=1 /usr/bin/git clone x"]}]}',
      'stages.boot.0.commands.0: the image has no `git`',
    ],
  ])('is a warning where something else takes its place: %s', (text, message) => {
    expect(told(text)).toContainEqual(expect.stringContaining(`warning ${message}`))
    configOf(text)
  })

  it.each([
    'users: [{name: a, shell: /srv/menu}]\nwrite_files: [{path: /srv/menu, permissions: 0755}]',
    'users: [{name: a, shell: /usr/sbin/nologin, sudo: false, groups: "27"}]',
    'write_files: [{path: /a, owner: a}, {path: /b, owner: www-data:adm}]\nusers: [{name: a}]',
    'write_files: [{path: /etc/rancher/k3s/registries.yaml, owner: 0, group: 0, permissions: 0644, content: "mirrors: {}"}]',
    'runcmd: ["command -v wget || curl -O https://a.example/b", "echo git; ls -l /srv/git"]',
    'stages: {boot: [{only_os: alpine, commands: [apk add git]}]}',
    'timezone: Europe/Berlin\nlocale: C.UTF-8',
  ])('is nothing: %s', (text) => expect(told(text)).toEqual([]))
})

describe('text keeps its value', () => {
  it('in variables', () => {
    const { k3s, machine } = configOf(`k3s:
  env: {VERSION: 1.10, ID: 12345678901234567890, HEX: 0x10, YES: True, EMPTY: "", 1.20: x}
stages:
  boot:
    - {environment: {RELEASE: 1.20, SERIAL: 1e3}, sysctl: {a.b: 010}}
`)
    expect(k3s.serverEnvironment).toEqual({
      VERSION: '1.10',
      ID: '12345678901234567890',
      HEX: '0x10',
      YES: 'True',
      EMPTY: '',
      '1.20': 'x',
    })
    expect(machine.stages['boot']).toEqual([
      { environment: { RELEASE: '1.20', SERIAL: '1e3' }, sysctl: { 'a.b': '010' } },
    ])
  })

  it('wherever text belongs', () => {
    const config = configOf(`hostname: 0012
muster: {zone: 1.10, k3s: {version: 1.30, tls_san: [10]}}
users: [{name: a, passwd: 1e3, gecos: true, lock_passwd: false}]
runcmd: [[echo, 1.10]]
write_files: [{path: /a, content: 1.50}]
`)
    expect([config.hostname, config.zone, config.spec.k3s.version]).toEqual(['0012', '1.10', '1.30'])
    expect(config.spec.k3s.tlsSan).toEqual(['10'])
    expect(config.machine).toMatchObject({
      users: [{ passwd: '1e3', gecos: 'true', lock_passwd: false }],
      runCommands: [['echo', '1.10']],
      writeFiles: [{ content: '1.50' }],
    })
  })
})

it('quotes that are none are told, for a password would have them', () => {
  const { diagnostics } = read(`hostname: “node1”
users: [{name: a, passwd: „geheim“, gecos: the “boss”}]
muster: {token: “x”}
ssh_authorized_keys: [“${whole}”]
`)
  const quotes = diagnostics.filter(({ message }) => message.includes('become part of the value'))
  expect(quotes.map(({ path, message }) => `${path}: ${message}`)).toEqual([
    'hostname: the typographic quotes “” become part of the value',
    'users.0.passwd: the typographic quotes „“ become part of the value',
  ])
})

describe('a file for cloud-init', () => {
  it('as Proxmox writes it lets its user in', () => {
    const text = `#cloud-config
hostname: vm1
manage_etc_hosts: true
fqdn: vm1.example.org
user: ops
password: $5$salt$hash
ssh_authorized_keys:
  - ${whole}
chpasswd:
  expire: False
users:
  - default
package_upgrade: true
`
    expect(configOf(text)).toMatchObject({
      hostname: 'vm1',
      machine: {
        users: [{ name: 'ops', passwd: '$5$salt$hash', groups: ['admin'] }],
        sshAuthorizedKeys: [whole],
      },
    })
    expect(told(text).map((line) => line.split(':')[0])).toEqual([
      '3 warning manage_etc_hosts',
      '13 warning package_upgrade',
    ])
  })

  it('says what has no effect, and what to use instead', () => {
    const text = `preserve_hostname: false
package_update: true
growpart: {mode: auto}
ntp: {servers: [a.example]}
packages: [vim]
mounts: [[/dev/sdb, /data]]
`
    const lines = told(text)
    expect(lines).toHaveLength(6)
    for (const line of lines) expect(line).toContain('has no effect')
    expect(lines[3]).toContain('Use `timesyncd`')
    configOf(text)
  })

  it('means what it says there', () => {
    const { hostname, machine } = configOf(`fqdn: node1.example.org
users:
  - default
  - bob
  - {name: eve, hashed_passwd: $6$s$h, ssh_import_id: [gh:eve], sudo: false, selinux_user: x}
password: secret
chpasswd: {list: "bob:$6$s$one\\neve:R", users: [{name: kim, password: x, type: text}]}
bootcmd: [A=1, [echo, it's]]
`)
    expect(hostname).toBe('node1')
    expect(machine.users).toEqual([
      { name: 'bob' },
      { name: 'eve', passwd: '$6$s$h', ssh_authorized_keys: ['github:eve'], sudo: false },
      { name: 'root', passwd: 'secret' },
      { name: 'bob', passwd: '$6$s$one' },
      { name: 'kim', passwd: 'x' },
    ])
    expect(machine.stages['initramfs.before']).toEqual([
      { name: 'bootcmd', commands: ["A=1\n'echo' 'it'\\''s'"] },
    ])
  })

  it.each([
    ['#!/bin/sh\necho a\n', 'this file is a script|Put its commands under `runcmd:`.'],
    ['Content-Type: multipart/mixed; boundary="x"\nMIME-Version: 1.0\n\n--x\n', 'a MIME multipart archive'],
    ['#include\nhttps://a.example/b\n', 'another kind of cloud-init user-data'],
  ])('of another kind is named: %j', (text, message) => expect(told(text).join('\n')).toContain(message))
})

describe('a second k3s', () => {
  it.each([
    'curl -sfL https://get.k3s.io | K3S_TOKEN=demo sh -s - server --cluster-init',
    'curl -sfL https://rancher-mirror.example/k3s/k3s-install.sh | sh -',
    'INSTALL_K3S_EXEC=server /opt/install.sh',
    'k3sup install --local',
    'kubeadm init',
  ])('is a warning: %s', (command) => {
    expect(told(`runcmd:\n- ${command}\n`)).toEqual([
      '2 warning runcmd.0: installs a second k3s next to the one that muster manages|Remove this line.',
    ])
  })

  it.each(['server: https://192.0.2.10:6443', 'datastore-endpoint: postgres://a', 'cluster-reset: true'])(
    'of which the settings are left is a warning: %s',
    (line) => {
      const text = `write_files:\n- path: /etc/rancher/k3s/config.yaml\n  content: |\n    ${line}\n    token: old\n`
      expect(told(text)).toContainEqual(
        expect.stringContaining('Remove the key: muster sets what k3s needs.'),
      )
    },
  )
})
