// Proves that messages about errors in a file never contain its secrets, however they are written.
import { expect, it } from 'vitest'
import type { ConfigReading } from '../../src/config/index.ts'
import { readConfig, siteChanges } from '../../src/config/index.ts'

function read(...texts: string[]): ConfigReading {
  return readConfig(texts.map((text, index) => ({ path: `${index + 1}.yaml`, text })))
}

it('excerpts show what only sounds like a secret', () => {
  const { diagnostics } = read('users: [{name: a, lock_passwd: yes}]\nmuster: {token_file: etc/token}')
  expect(diagnostics.map(({ excerpt }) => excerpt)).toEqual([
    'users: [{name: a, lock_passwd: yes}]',
    'users: [{name: a, lock_passwd: yes}]',
    'muster: {token_file: etc/token}',
  ])
})

it('excerpts never show a secret, wherever it stands', () => {
  const hidingPlaces = [
    'users: [{name: a, plain_text_passwd: topsecret}]',
    'users: [{name: a, pasword: topsecret}]',
    'k3s: {args: [--agent-token topsecret, -v]}',
    'k3s:\n  args: ["--etcd-s3-secret-key", "topsecret", -v]',
    'k3s:\n  args:\n  - --agent-token\n  - topsecret -v\n',
    'muster: {tokn: muster1-topsecret}',
    'muster1-topsecret\n',
    `${'topsecret'.repeat(10)}\n`,
    'config_ur: https://me:topsecret@example.org/a',
    'config_ur: https://topsecret@example.org/a',
  ]
  for (const text of hidingPlaces) expect(read(text).diagnostics, text).not.toEqual([])
  const shown = JSON.stringify([
    read('muster: {token: topsecret, tokn: 1}\n').diagnostics,
    read('muster:\n  token: [topsecret]\n').diagnostics,
    read('p2p:\n  network_token: topsecret\n   role: x\n').diagnostics,
    read('muster: {token: >\n  topsecret\n}').diagnostics,
    read('users:\n- {name: a, passwd: topsecret, shel: x}\n').diagnostics,
    read('muster: {token: another}\np2p:\n  network_token:\n    topsecret\n').diagnostics,
    read('muster:\n  token: topsecret\n', 'p2p: {network_token: topsecret2}').diagnostics,
    read('k3s: {env: {K3S_TOKEN: topsecret}, agrs: []}').diagnostics,
    ...hidingPlaces.map((text) => read(text).diagnostics),
  ])
  expect(shown).not.toContain('topsecret')
})

it('warns of flags with secrets: they are part of the spec, which every machine can read', () => {
  const text =
    'muster: {k3s: {server_args: [--etcd-s3, --etcd-s3-access-key=a, --etcd-s3-config-secret=b]}}\n'
  const { config, diagnostics } = read(text)
  expect(diagnostics).toMatchObject([
    {
      severity: 'warning',
      path: 'muster.k3s.server_args.1',
      suggestion: expect.stringContaining('60-site.yaml'),
    },
  ])
  expect(config?.spec.k3s.serverArgs['etcd-s3-access-key'], 'existing files go on working').toEqual(['a'])
})

it.each([
  '"k3s agent -t K10abc123::server:topsecret"',
  '"echo K10abc123::node:topsecret > /a"',
  '"echo psk: topsecret"',
  '"nmcli c modify a wifi-sec.psk=topsecret"',
  '"tailscale up --authkey topsecret"',
  '"tailscale up --auth-key=topsecret\\nsync"',
  '[tailscale, up, --authkey, topsecret]',
  '"k3s server --vpn-auth name=tailscale,joinKey=topsecret"',
  '"echo PrivateKey = topsecret"',
  '"DB_PASS=topsecret ./a\\nsync"',
  '"curl -H \'Authorization: Bearer topsecret\' https://a"',
  '"curl -u me:topsecret https://a"',
  '"curl https://a/b?sig=topsecret"',
  '"docker login -u me -p topsecret"',
  '"echo root:topsecret | chpasswd"',
  '"usermod -p $6$salt$topsecret root"',
  '"git clone ghp_topsecret"',
])('neither an excerpt nor a preview shows the secret in %s', (command) => {
  const text = `runcmd: [${command}]\n`
  const shown = [read(text).diagnostics[0]?.excerpt, JSON.stringify(siteChanges('', text))]
  for (const each of shown) expect(each).toMatch(/^(?!.*topsecret).*runcmd/)
})

it('a message does not quote a token of k3s', () => {
  const { diagnostics } = read('k3s: {args: [-t K10abc123::server:topsecret]}')
  expect(JSON.stringify(diagnostics)).toMatch(/^(?!.*topsecret).*neither a flag/)
})

it('a preview shows what only sounds like a secret', () => {
  const args = [
    '--kubelet-arg=anonymous-auth=false',
    '--kube-apiserver-arg=authorization-mode=RBAC',
    'bypass=1',
  ]
  expect(siteChanges('', JSON.stringify({ args, ssh_pwauth: 'no' })).map(({ to }) => to)).toEqual([
    args,
    'no',
  ])
})
