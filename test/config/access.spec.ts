// Proves that a configuration that lets in others than it names is warned of, with what to write instead, and that one
// that does not is left in peace.
import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readConfigFiles } from '../../src/agent/config-files.ts'
import { readConfig } from '../../src/config/index.ts'

const said = (text: string): readonly string[] =>
  readConfig([{ path: 'a.yaml', text }], 'machine').diagnostics.map(
    ({ severity, path, message }) => `${severity}: ${path}: ${message}`,
  )
const operatorKey = `muster-operator1-${'abcdefgh'.repeat(8)}`
const lines = (text: string): string => Buffer.from(text).toString('base64')
const key = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIabc'

it.each([
  'ssh_pwauth: false\nusers: [{name: a, passwd: $6$a$b}]',
  'users: [{name: root, passwd: $6$a$b}, {name: b, passwd: $6$a$b, lock_passwd: true}, {name: c, passwd: "*"}]',
  'users: [{name: a, passwd: $6$a$b}]\nwrite_files: [{path: /etc/ssh/sshd_config.d/1.conf, content: PasswordAuthentication no}]',
  `users: [{name: a, ssh_authorized_keys: [github:a, https://example.org/a.keys, ${key}]}]`,
  'runcmd: ["curl http://127.0.0.1:8080/ready", "wget http://example.org/a && sha256sum -c a.sum"]',
  'stages: {network: [{downloads: [{path: /a, url: https://example.org/a}]}]}',
])('keeps others out: %s', (text) => expect(said(text)).toEqual([]))

it.each([
  ['users: [{name: a, passwd: $6$a$b}]', 'users.0.passwd: SSH accepts the password of `a`'],
  [
    'stages: {boot: [{users: {a: {passwd: $6$a$b}, b: {passwd: $6$a$b}}}]}',
    'stages.boot.0.users.a.passwd: SSH accepts the password of `a` and 1 more',
  ],
  [
    'users: [{name: a, ssh_authorized_keys: [http://example.org/a.keys]}]',
    'users.0.ssh_authorized_keys.0: is fetched over plain HTTP',
  ],
  ['ssh_authorized_keys: ["http://example.org/a"]', 'ssh_authorized_keys.0: is fetched over plain HTTP'],
  [
    'stages: {boot: [{authorized_keys: {a: ["http://example.org/a"]}}]}',
    'stages.boot.0.authorized_keys.a.0: is fetched over plain HTTP',
  ],
  [
    'stages: {network: [{downloads: [{path: /a, url: "http://example.org/a"}]}]}',
    'stages.network.0.downloads.0.url: is fetched over plain HTTP',
  ],
  ['runcmd: ["curl -sf http://example.org/a.sh | sh"]', 'runcmd.0: is fetched over plain HTTP'],
  [
    'stages: {boot: [{commands: ["wget -O /a http://example.org/a"]}]}',
    'stages.boot.0.commands.0: is fetched over plain HTTP',
  ],
  [`write_files: [{path: /root/operator.key, content: ${operatorKey}}]`, ': an operator key'],
  [`# ${operatorKey}\nhostname: a`, ': an operator key'],
  [
    `write_files: [{path: /a, encoding: b64, content: ${lines(`${operatorKey}\n`)}}]`,
    'write_files.0.content: contains an operator key',
  ],
])('lets in others: %s', (text, message) => {
  expect(said(text)).toEqual([expect.stringContaining(`warning: ${message}`)])
  expect(JSON.stringify(readConfig([{ path: 'a.yaml', text }], 'machine').diagnostics)).not.toContain(
    'abcdefgh',
  )
})

it.each([
  ['{}', 'open'],
  ['{voucher: a}', 'voucher'],
  ['{voucher: a, admission: approve}', 'approve'],
])('`muster: %s` means admission %s, and maps no port', (block, admission) => {
  const { config } = readConfig([{ path: 'a.yaml', text: `muster: ${block}` }])
  expect(config?.admission).toBe(admission)
  expect(config?.listen.portMapping).toBeFalsy()
})

it('tells who else can read a file with a token, and how to change that', () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-readers-'))
  const path = join(directory, 'open/site.yaml')
  const warnings = (): readonly string[] =>
    readConfig(readConfigFiles([path], '')).diagnostics.map(
      ({ message, suggestion }) => `${message}|${suggestion}`,
    )
  try {
    mkdirSync(join(directory, 'open'))
    writeFileSync(path, 'muster: {token: muster1-abc}\n')
    chmodSync(path, 0o644)
    // A directory above it keeps them out.
    expect(warnings()).toEqual([])
    chmodSync(directory, 0o755)
    expect(warnings()).toEqual([
      `every user of this machine can read this file, which contains \`muster.token\`|Run \`chmod 600 ${path}\`.`,
    ])
    chmodSync(path, 0o600)
    expect(warnings()).toEqual([])
    if (process.getuid?.() === 0) {
      chownSync(path, 4_711, 0)
      expect(warnings()).toEqual([
        `the user 4711 can read this file, which contains \`muster.token\`|Run \`chown root ${path}\`.`,
      ])
    }
    chmodSync(path, 0o644)
    writeFileSync(path, 'muster: {zone: a}\n')
    expect(warnings()).toEqual([])
  } finally {
    rmSync(directory, { recursive: true })
  }
})
